# For the root mount ROOT and the intermediate mount INTERMEDIATE, which an admin has created.
path "ROOT/root/sign-intermediate" {
  capabilities = ["update"]
}
path "ROOT/root/sign-self-issued" {
  capabilities = ["update", "sudo"]
}
path "sys/mounts" {
  capabilities = ["read"]
}
path "INTERMEDIATE/*" {
  capabilities = ["read", "update"]
}
