variable "url" { type = string }
variable "certificate" { type = string }
variable "ttl" { type = number }

resource "vault_ldap_auth_backend" "corp" {
  path        = "corp"
  url         = var.url
  starttls    = true
  certificate = var.certificate
  binddn      = "cn=vault,dc=example,dc=org"
  bindpass    = "service-password"
  userdn      = "ou=people,dc=example,dc=org"
  userattr    = "uid"
  groupdn     = "ou=groups,dc=example,dc=org"
  token_ttl   = var.ttl
}

resource "vault_ldap_auth_backend_group" "ops" {
  backend   = vault_ldap_auth_backend.corp.path
  groupname = "Dev Ops"
  policies  = ["ops", "dev"]
}

resource "vault_ldap_auth_backend_user" "bob" {
  backend  = vault_ldap_auth_backend.corp.path
  username = "bob"
  groups   = ["dev ops"]
  policies = ["own"]
}
