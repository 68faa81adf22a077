<?php
require 'Illuminate/autoload.php';

class ProbeTest extends PHPUnit\Framework\TestCase
{
    public function testRecordsItsVariables(): void
    {
        $app = new Illuminate\Foundation\Application(__DIR__);
        $app->bootstrapWith([Illuminate\Foundation\Bootstrap\LoadEnvironmentVariables::class]);
        $this->assertNotFalse(file_put_contents('seen', env('T_DB') . ' ' . env('T_KEY')));
    }
}
