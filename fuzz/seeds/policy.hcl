# comment
path "secret/data/+/db*" { capabilities = ["create", "read", "update", "patch", "delete", "list", "sudo",] }
// comment
path "auth/people/users/\u00c4" {
  /* comment */
  comment = "a \"quoted\"\ttext\n"
  capabilities = ["deny"]
}
path "sys/policies/acl/*" { policy = "write" }
