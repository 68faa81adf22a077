# The identities of the team in team.tf.

resource "vault_identity_entity" "tester" {
  name     = "tf-tester"
  policies = [vault_policy.shop.name]
  metadata = { ttl = var.ttl }
}

resource "vault_identity_entity_alias" "tester" {
  name            = "tester"
  mount_accessor  = vault_auth_backend.userpass.accessor
  canonical_id    = vault_identity_entity.tester.id
  custom_metadata = { ttl = var.ttl }
}

resource "vault_identity_entity" "deployer" {
  external_policies = true
  disabled          = true
}

resource "vault_identity_entity_policies" "deployer" {
  entity_id = vault_identity_entity.deployer.id
  policies  = [vault_policy.own_folder.name, "ttl-${var.ttl}"]
  exclusive = false
}

resource "vault_identity_group" "developers" {
  name     = "tf-developers"
  type     = "external"
  policies = [vault_policy.own_folder.name]
  metadata = { ttl = var.ttl }
}

resource "vault_identity_group_alias" "developers" {
  name           = "developers-${var.ttl}"
  mount_accessor = vault_auth_backend.userpass.accessor
  canonical_id   = vault_identity_group.developers.id
}

resource "vault_identity_group" "staff" {
  name              = "tf-staff"
  member_entity_ids = [vault_identity_entity.tester.id]
  member_group_ids  = [vault_identity_group.developers.id, vault_identity_group.on_call.id]
}

resource "vault_identity_group" "on_call" {
  name                       = "tf-on-call"
  external_policies          = true
  external_member_entity_ids = true
}

resource "vault_identity_group_member_entity_ids" "on_call" {
  group_id          = vault_identity_group.on_call.id
  member_entity_ids = [vault_identity_entity.tester.id, vault_identity_entity.deployer.id]
}

resource "vault_identity_group_policies" "on_call" {
  group_id = vault_identity_group.on_call.id
  policies = [vault_policy.shop.name]
}

resource "vault_policy" "own_folder" {
  name   = "tf-own-folder"
  policy = <<-END
    path "secret/data/{{identity.entity.aliases.${vault_auth_backend.userpass.accessor}.name}}/*" {
      capabilities       = ["create", "update", "read"]
      allowed_parameters = { "data" = [] }
    }
  END
}
