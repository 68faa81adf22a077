variable "client" { type = map(string) }
variable "ttl" { type = number }

resource "vault_auth_backend" "aws" { type = "aws" }

resource "vault_aws_auth_backend_client" "client" {
  backend                    = vault_auth_backend.aws.path
  access_key                 = var.client.access_key
  secret_key                 = var.client.secret_key
  ec2_endpoint               = var.client.endpoint
  iam_endpoint               = var.client.iam_endpoint
  sts_endpoint               = var.client.sts_endpoint
  sts_region                 = var.client.sts_region
  iam_server_id_header_value = var.client.iam_server_id_header_value
}

resource "vault_aws_auth_backend_config_identity" "identity" {
  backend      = vault_auth_backend.aws.path
  iam_metadata = ["canonical_arn", "account_id"]
}

resource "vault_aws_auth_backend_sts_role" "other" {
  backend     = vault_auth_backend.aws.path
  account_id  = "210987654321"
  sts_role    = "arn:aws:iam::210987654321:role/vault"
  external_id = "shop"
}

resource "vault_aws_auth_backend_role" "web" {
  # The role is resolved at the client's endpoints, so they must be set first.
  depends_on               = [vault_aws_auth_backend_client.client]
  backend                  = vault_auth_backend.aws.path
  role                     = "web"
  bound_iam_principal_arns = [for name in ["user/vault", "role/jobs/*", "role/team/web"] : "arn:aws:iam::123456789012:${name}"]
  token_ttl                = var.ttl
}
