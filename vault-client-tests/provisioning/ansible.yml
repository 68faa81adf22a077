# Task names must be unique. A failed task doesn't end the run, so that the test can report all of them.
- hosts: localhost
  gather_facts: false
  ignore_errors: true
  vars:
    placeholders: !unsafe "{{username}}:{{password}}"
  tasks:
    - name: KV version 2
      hashivault_secret_engine: {name: apps, backend: kv, options: {version: 2}, max_versions: 5}
    - name: KV version 1
      hashivault_secret_engine: {name: legacy, backend: kv, description: Older applications, options: {version: 1}}
    - name: policy
      hashivault_acl_policy: {name: app, rules: "{{ policy }}"}
    - name: policy at the older route
      hashivault_policy: {name: older, rules: "{{ policy }}"}
    - name: versioned secret
      community.hashi_vault.vault_kv2_write:
        {engine_mount_point: apps, path: web, data: {password: first-value}, read_before_write: true}
    - name: unversioned secret
      hashivault_secret: {mount_point: legacy, version: 1, secret: web, data: {password: second-value}}

    - name: AppRole
      hashivault_auth_method: {method_type: approle}
    - name: AppRole role
      hashivault_approle_role: {name: app, token_policies: [app], secret_id_bound_cidrs: [127.0.0.0/8]}

    - name: LDAP
      hashivault_auth_method: {method_type: ldap, description: Staff, config: {default_lease_ttl: 8h}}
    - name: LDAP directory
      hashivault_auth_ldap:
        ldap_url: "{{ ldap_url }}"
        starttls: true
        certificate: "{{ ldap_ca }}"
        bind_dn: cn=vault,dc=example,dc=org
        bind_pass: service-password
        user_dn: ou=people,dc=example,dc=org
        user_attr: uid
        group_dn: ou=groups,dc=example,dc=org
    - name: LDAP group
      hashivault_ldap_group: {name: Dev Ops, policies: [app]}
    - name: read with an LDAP login
      community.hashi_vault.vault_kv2_get:
        {auth_method: ldap, username: ada, password: password-of-ada, engine_mount_point: apps, path: web}

    - name: database engine
      hashivault_secret_engine: {name: database}
    - name: database connection
      hashivault_db_secret_engine_config:
        name: shop
        plugin_name: postgresql-database-plugin
        plugin_version: ""
        allowed_roles: [app, report]
        connection_details:
          connection_url: "postgresql://{{ placeholders }}@{{ database_address }}"
          username: "{{ database_admin }}"
          password: "{{ database_password }}"
          # The module fails if the server returns a field that the task doesn't set. Vault returns these.
          disable_automated_rotation: false
          rotation_period: 0
          rotation_policy: ""
          rotation_schedule: ""
          rotation_window: 0
          skip_static_role_import_rotation: false
    - name: database role
      hashivault_db_secret_engine_role:
        name: app
        db_name: shop
        token_ttl: 3600
        creation_statements:
          - !unsafe CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}';
    - name: static database role
      community.hashi_vault.vault_database_static_role_create:
        connection_name: shop
        role_name: report
        db_username: "{{ database_account }}"
        rotation_statements:
          - !unsafe ALTER ROLE "{{name}}" PASSWORD '{{password}}';

    - name: root's mount
      hashivault_secret_engine: {name: root-ca, backend: pki, config: {max_lease_ttl: 87600h}}
    - name: intermediate's mount
      hashivault_secret_engine: {name: pki}
    - name: root
      hashivault_pki_ca: {mount_point: root-ca, common_name: Example Root, config: {key_type: ec, ttl: 87600h}}
    - name: intermediate's request
      hashivault_pki_ca: {kind: intermediate, common_name: Example Servers, config: {key_type: ec}}
      register: request
    - name: intermediate's certificate
      hashivault_pki_cert_sign:
        mount_point: root-ca
        type: intermediate
        common_name: Example Servers
        csr: "{{ request.data.csr }}"
        extra_params: {ttl: 43800h}
      register: signed
      when: request is changed
    - name: intermediate
      hashivault_pki_set_signed: {certificate: "{{ signed.data.certificate }}"}
      when: request is changed
    - name: CA addresses
      hashivault_pki_url: {crl_distribution_points: ["http://vault.example.com/v1/pki/crl"]}
    - name: CRL lifetime
      hashivault_pki_crl: {expiry: 2880m}
    - name: certificate role
      hashivault_pki_role:
        name: web
        config: {allowed_domains: [example.com], allow_subdomains: true, key_type: ec, max_ttl: 720h}
    - name: certificate
      community.hashi_vault.vault_pki_generate_certificate: {role_name: web, common_name: www.example.com}
