# Added after the switch: more sources of leases, and the vault's own AWS key, which is destroyed after its mount.

variable "aws" { type = map(string) }

resource "terraform_data" "aws_key" {
  input = var.aws
  provisioner "local-exec" {
    when    = destroy
    command = <<-END
      curl -fsS --aws-sigv4 aws:amz:us-east-1:iam -u '${self.input.access_key}:${self.input.secret_key}' \
        -d 'Action=DeleteAccessKey&UserName=engine&AccessKeyId=${self.input.access_key}' ${self.input.iam_endpoint}/
    END
  }
}

resource "vault_aws_secret_backend" "aws" {
  path         = "aws${var.suffix}"
  access_key   = terraform_data.aws_key.output.access_key
  secret_key   = var.aws.secret_key
  iam_endpoint = var.aws.iam_endpoint
  sts_endpoint = var.aws.sts_endpoint
  region       = "us-east-1"
}

resource "vault_aws_secret_backend_role" "user" {
  backend         = vault_aws_secret_backend.aws.path
  name            = "user"
  credential_type = "iam_user"
  policy_document = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "iam:ListUsers", Resource = "*" }]
  })
}

# Unlike the one in `reports`, this connection is deleted before its mount.
resource "vault_database_secret_backend_connection" "jobs" {
  backend       = vault_mount.at["database"].path
  name          = "jobs"
  allowed_roles = ["job"]
  postgresql {
    connection_url = var.database_url
    username       = var.database_account
    password       = "${var.database_account}-${var.password}"
  }
}

resource "vault_database_secret_backend_role" "job" {
  backend             = vault_mount.at["database"].path
  name                = "job"
  db_name             = vault_database_secret_backend_connection.jobs.name
  creation_statements = vault_database_secret_backend_role.reader.creation_statements
}

resource "vault_mount" "workers" {
  path = "workers"
  type = "pki"
}

resource "vault_pki_secret_backend_role" "worker" {
  backend        = vault_mount.workers.path
  name           = "worker"
  allow_any_name = true
  generate_lease = true
  key_type       = "ec"
  key_bits       = 256
  ttl            = 3600
}
