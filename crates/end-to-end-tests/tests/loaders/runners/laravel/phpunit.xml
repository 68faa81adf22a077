<phpunit>
    <php>
        <env name="APP_ENV" value="testing"/>
        <env name="T_DB" value="test-db" force="true"/>
        <!-- <env name="T_KEY" value="unused"/> -->
    </php>
</phpunit>
