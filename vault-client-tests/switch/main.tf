# Every supported engine. Most roles rely on Vault's defaults. The variables are what the guide says to edit.

terraform {
  required_providers {
    vault = { source = "hashicorp/vault" }
  }
}

variable "address" { type = string }
variable "database_url" { type = string }
variable "database_account" { type = string }
variable "allows_backup" { type = bool }
variable "allows_deletion" { default = false }
variable "suffix" { default = "" }
variable "password" { type = string }
variable "totp_url" { type = string }

resource "vault_mount" "at" {
  for_each = { secret = "kv-v2", transit = "transit", totp = "totp", database = "database", ssh = "ssh", pki = "pki" }
  path     = each.key
  type     = each.value
  # Terraform replaces a mount if one of these differs.
  seal_wrap               = true
  local                   = true
  external_entropy_access = true
}

resource "vault_mount" "legacy" {
  path           = "legacy"
  type           = "kv"
  force_no_cache = true
}

resource "vault_kv_secret_v2" "shop" {
  mount     = vault_mount.at["secret"].path
  name      = "shop/db"
  data_json = jsonencode({ password = var.password })
}

resource "vault_kv_secret" "shop" {
  path      = "${vault_mount.legacy.path}/shop"
  data_json = jsonencode({ password = var.password })
}

resource "vault_transit_secret_backend_key" "named" {
  for_each               = { orders = "aes256-gcm96", receipts = "ed25519" }
  backend                = vault_mount.at["transit"].path
  name                   = each.key
  type                   = each.value
  auto_rotate_period     = 86400
  exportable             = var.allows_backup
  allow_plaintext_backup = var.allows_backup
  deletion_allowed       = var.allows_deletion
}

resource "vault_generic_endpoint" "totp" {
  path                 = "${vault_mount.at["totp"].path}/keys/shop"
  ignore_absent_fields = true
  data_json            = jsonencode({ url = var.totp_url })
}

resource "vault_database_secret_backend_connection" "shop" {
  backend       = vault_mount.at["database"].path
  name          = "shop"
  allowed_roles = ["shop"]
  postgresql {
    connection_url = var.database_url
    username       = var.database_account
    password       = "${var.database_account}-${var.password}"
  }
}

resource "vault_database_secret_backend_static_role" "shop" {
  backend         = vault_mount.at["database"].path
  name            = "shop"
  db_name         = vault_database_secret_backend_connection.shop.name
  username        = "shop"
  rotation_period = 86400
}

resource "vault_database_secrets_mount" "reports" {
  path = "reports"
  postgresql {
    name           = "reports"
    allowed_roles  = ["reader"]
    connection_url = var.database_url
    username       = var.database_account
    password       = "${var.database_account}-${var.password}"
  }
}

resource "vault_database_secret_backend_role" "reader" {
  backend             = vault_database_secrets_mount.reports.path
  name                = "reader"
  db_name             = "reports"
  creation_statements = ["CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}';"]
}

resource "vault_ssh_secret_backend_ca" "users" {
  backend              = vault_mount.at["ssh"].path
  generate_signing_key = true
  key_type             = "ed25519"
}

resource "vault_ssh_secret_backend_role" "deploy" {
  backend                 = vault_mount.at["ssh"].path
  name                    = "deploy"
  key_type                = "ca"
  allow_user_certificates = true
  allowed_users           = "deploy"
  default_user            = "deploy"
  default_extensions      = { permit-pty = "" }
  max_ttl                 = "86400"
}

# `pki-root` and its intermediate in `pki` are replaced. `devices` continues under its old root.
resource "vault_mount" "root" {
  for_each              = toset(["pki-root", "devices"])
  path                  = each.key
  type                  = "pki"
  max_lease_ttl_seconds = 315360000
}

resource "vault_pki_secret_backend_config_urls" "at" {
  for_each                = merge(vault_mount.root, { pki = vault_mount.at["pki"] })
  backend                 = each.value.path
  issuing_certificates    = ["${var.address}/v1/${each.key}/ca"]
  crl_distribution_points = ["${var.address}/v1/${each.key}/crl"]
  ocsp_servers            = ["${var.address}/v1/${each.key}/ocsp"]
}

resource "vault_pki_secret_backend_root_cert" "services" {
  backend     = vault_pki_secret_backend_config_urls.at["pki-root"].backend
  type        = "internal"
  common_name = "Example Root"
  ttl         = "87600h"
}

resource "vault_pki_secret_backend_root_cert" "devices" {
  backend     = vault_pki_secret_backend_config_urls.at["devices"].backend
  type        = "internal"
  common_name = "Example Device Root"
  ttl         = "87600h"
}

resource "vault_pki_secret_backend_intermediate_cert_request" "issuing" {
  backend     = vault_pki_secret_backend_config_urls.at["pki"].backend
  type        = "internal"
  common_name = "Example Issuing CA"
}

resource "vault_pki_secret_backend_root_sign_intermediate" "issuing" {
  backend     = vault_pki_secret_backend_root_cert.services.backend
  issuer_ref  = vault_pki_secret_backend_root_cert.services.issuer_id
  csr         = vault_pki_secret_backend_intermediate_cert_request.issuing.csr
  common_name = "Example Issuing CA"
  ttl         = "43800h"
  revoke      = true
}

resource "vault_pki_secret_backend_intermediate_set_signed" "issuing" {
  backend     = vault_mount.at["pki"].path
  certificate = vault_pki_secret_backend_root_sign_intermediate.issuing.certificate_bundle
}

resource "vault_pki_secret_backend_issuer" "issuing" {
  backend     = vault_mount.at["pki"].path
  issuer_ref  = vault_pki_secret_backend_intermediate_set_signed.issuing.imported_issuers[0]
  issuer_name = "issuing"
}

resource "vault_pki_secret_backend_config_issuers" "issuing" {
  backend = vault_mount.at["pki"].path
  default = vault_pki_secret_backend_issuer.issuing.issuer_id
}

resource "vault_pki_secret_backend_crl_config" "issuing" {
  backend = vault_mount.at["pki"].path
  expiry  = "48h"
}

resource "vault_pki_secret_backend_config_auto_tidy" "issuing" {
  backend         = vault_mount.at["pki"].path
  enabled         = true
  tidy_cert_store = true
  safety_buffer   = "48h"
}

resource "vault_pki_secret_backend_role" "web" {
  backend          = vault_pki_secret_backend_issuer.issuing.backend
  issuer_ref       = vault_pki_secret_backend_issuer.issuing.issuer_name
  name             = "shop"
  allowed_domains  = ["example.test"]
  allow_subdomains = true
}

resource "vault_pki_secret_backend_role" "device" {
  backend        = vault_mount.root["devices"].path
  name           = "shop"
  allow_any_name = true
  key_type       = "ec"
  key_bits       = 256
  server_flag    = false
}

resource "vault_pki_secret_backend_cert" "proxy" {
  backend     = vault_mount.at["pki"].path
  name        = vault_pki_secret_backend_role.web.name
  common_name = "proxy.example.test"
  revoke      = true
}

resource "vault_audit" "stdout" {
  type    = "file"
  options = { file_path = "stdout" }
}

resource "vault_policy" "shop" {
  name = "shop"
  policy = join("\n", [
    for path in [
      "secret/data/shop/*", "legacy/shop", "transit/encrypt/*", "transit/decrypt/*", "transit/sign/*", "transit/hmac/*",
      "totp/code/shop", "database/static-creds/shop", "reports/creds/reader", "ssh/sign/deploy", "pki/issue/shop",
      "devices/issue/shop",
    ] : "path \"${path}\" { capabilities = [\"read\", \"update\"] }"
  ])
}

resource "vault_auth_backend" "at" {
  for_each = toset(["approle", "userpass"])
  type     = each.key
  path     = "${each.key}${var.suffix}"
}

resource "vault_approle_auth_backend_role" "shop" {
  backend        = vault_auth_backend.at["approle"].path
  role_name      = "shop"
  token_policies = [vault_policy.shop.name]
}

resource "vault_approle_auth_backend_role_secret_id" "shop" {
  backend   = vault_auth_backend.at["approle"].path
  role_name = vault_approle_auth_backend_role.shop.role_name
}

resource "vault_generic_endpoint" "ada" {
  path                 = "auth/${vault_auth_backend.at["userpass"].path}/users/ada"
  ignore_absent_fields = true
  data_json            = jsonencode({ token_policies = [vault_policy.shop.name], password = var.password })
}

output "approle" {
  sensitive = true
  value = {
    role_id   = vault_approle_auth_backend_role.shop.role_id
    secret_id = vault_approle_auth_backend_role_secret_id.shop.secret_id
  }
}
