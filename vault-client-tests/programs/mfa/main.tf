terraform {
  required_providers {
    vault = { source = "hashicorp/vault" }
  }
}

variable "digits" { type = number }

provider "vault" {}

resource "vault_auth_backend" "staff" {
  type = "userpass"
  path = "staff"
}

resource "vault_identity_group" "ops" {
  name = "mfa-ops"
}

resource "vault_identity_mfa_totp" "app" {
  issuer = "Shop"
  digits = var.digits
}

resource "vault_identity_mfa_login_enforcement" "staff" {
  name                  = "staff"
  mfa_method_ids        = [vault_identity_mfa_totp.app.method_id]
  auth_method_accessors = [vault_auth_backend.staff.accessor]
  identity_group_ids    = var.digits == 6 ? [] : [vault_identity_group.ops.id]
}
