<?php
require 'Symfony/Component/Dotenv/autoload.php';

class ProbeTest extends PHPUnit\Framework\TestCase
{
    public function testRecordsItsVariables(): void
    {
        (new Symfony\Component\Dotenv\Dotenv())->bootEnv(__DIR__ . '/.env');
        $variables = $_ENV + $_SERVER;
        $this->assertNotFalse(file_put_contents('seen', "$variables[T_DB] $variables[T_KEY]"));
    }
}
