# What only this vault does: roles in lists of policies, and metadata that a replacement keeps.

terraform {
  required_providers {
    vault = { source = "hashicorp/vault" }
  }
}

provider "vault" {}

locals {
  policies = ["role/tf-reader", "shop"]
}

resource "vault_auth_backend" "approle" {
  type = "approle"
  path = "tf-roles"
}

resource "vault_approle_auth_backend_role" "job" {
  backend        = vault_auth_backend.approle.path
  role_name      = "job"
  token_policies = local.policies
}

resource "vault_auth_backend" "ldap" {
  type = "ldap"
  path = "tf-directory"
}

resource "vault_ldap_auth_backend_group" "staff" {
  backend   = vault_auth_backend.ldap.path
  groupname = "staff"
  policies  = local.policies
}

resource "vault_identity_group" "readers" {
  name     = "tf-readers"
  policies = local.policies
}

resource "vault_identity_entity" "reader" {
  name     = "tf-reader"
  policies = local.policies
}

resource "vault_token_auth_backend_role" "ci" {
  role_name        = "tf-ci"
  allowed_policies = local.policies
}

resource "vault_token" "job" {
  policies = local.policies
  ttl      = "1h"
}

resource "vault_kv_secret_v2" "dated" {
  mount               = "secret"
  name                = "tf/dated"
  delete_all_versions = true
  data_json           = jsonencode({ KEY = "example" })
  custom_metadata {
    data = { owner = "shop", "vendor_expires.KEY" = "2998-01-01" }
  }
}
