# A generated CA for users, and an imported one for hosts.

terraform {
  required_providers {
    vault = { source = "hashicorp/vault" }
  }
}

variable "ttl" { type = string }

provider "vault" {}

resource "vault_mount" "ssh" {
  for_each = toset(["users", "hosts"])
  path     = "ssh-${each.key}"
  type     = "ssh"
}

resource "vault_ssh_secret_backend_ca" "users" {
  backend              = vault_mount.ssh["users"].path
  generate_signing_key = true
}

resource "vault_ssh_secret_backend_ca" "hosts" {
  backend     = vault_mount.ssh["hosts"].path
  private_key = file("key")
  public_key  = file("key.pub")
}

resource "vault_ssh_secret_backend_role" "ops" {
  backend                 = vault_mount.ssh["users"].path
  name                    = "ops"
  key_type                = "ca"
  algorithm_signer        = "rsa-sha2-512"
  allow_user_certificates = true
  allowed_users           = "deploy, {{identity.entity.name}}"
  allowed_users_template  = true
  default_user            = "deploy"
  allowed_extensions      = "permit-pty,permit-port-forwarding"
  default_extensions      = { permit-pty = "" }
  ttl                     = var.ttl

  allowed_user_key_config {
    type    = "rsa"
    lengths = [3072, 4096]
  }

  allowed_user_key_config {
    type    = "ed25519"
    lengths = [0]
  }
}

resource "vault_ssh_secret_backend_role" "servers" {
  backend                 = vault_mount.ssh["hosts"].path
  name                    = "servers"
  key_type                = "ca"
  allow_host_certificates = true
  allowed_domains         = "example.test"
  allow_subdomains        = true
}
