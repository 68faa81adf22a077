# What the application and its operators may use.
path "apps/data/web" { capabilities = ["read"] }
path "legacy/web" { capabilities = ["read"] }
path "database/creds/app" { capabilities = ["read"] }
path "database/static-creds/report" { capabilities = ["read"] }
path "pki/issue/web" { capabilities = ["update"] }
