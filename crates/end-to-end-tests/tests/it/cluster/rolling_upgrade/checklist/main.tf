# Manages the team's policies and logins as an admin, and reads an environment with that environment's read role.
terraform {
  required_providers {
    vault = { source = "hashicorp/vault" }
  }
}

variable "agent_policy" { default = "mail-v2" }
variable "ttl" { default = 3600 }

provider "vault" {}

provider "vault" {
  alias            = "reader"
  token            = trimspace(file("terraform.token"))
  skip_child_token = true
  # HEADERS
}

data "vault_kv_secret_v2" "prod" {
  provider = vault.reader
  mount    = "secret"
  name     = "shop/prod"
}

output "variables" { value = nonsensitive(data.vault_kv_secret_v2.prod.data) }

resource "vault_policy" "mail" {
  for_each = toset(["mail-v1", "mail-v2"])
  name     = each.key
  policy   = "path \"secret/data/mail/*\" { capabilities = [\"read\"] }"
}

resource "vault_policy" "contractors" {
  name   = "contractors"
  policy = "path \"secret/data/pay/*\" { capabilities = [\"deny\"] }"
}

resource "vault_identity_group" "contractors" {
  name     = "contractors"
  policies = [vault_policy.contractors.name]
  metadata = { ttl = var.ttl }
}

resource "vault_auth_backend" "approle" { type = "approle" }

resource "vault_approle_auth_backend_role" "agent" {
  backend        = vault_auth_backend.approle.path
  role_name      = "agent"
  token_policies = [vault_policy.mail[var.agent_policy].name]
  token_ttl      = var.ttl
}

resource "vault_kv_secret_v2" "settings" {
  mount     = "secret"
  name      = "infrastructure/settings"
  data_json = jsonencode({ ttl = var.ttl })
}
