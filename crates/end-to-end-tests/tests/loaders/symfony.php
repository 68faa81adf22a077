<?php
// Prints the variables that a Symfony application boots with.
require 'Symfony/Component/Dotenv/autoload.php';

(new Symfony\Component\Dotenv\Dotenv())->bootEnv('.env');
echo json_encode($_ENV + $_SERVER);
