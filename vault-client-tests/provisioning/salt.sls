{% set site = grains.site %}

{# Salt has no states for mounts or LDAP, so a formula sends these requests itself. #}
{% macro write(path, payload) %}
{{ path }}:
  module.run:
    - vault.query: [POST, {{ path }}, {payload: {{ payload | json }}}]
{% endmacro %}

{% set mounts = salt.vault.query("GET", "sys/mounts").data %}
{% for path, settings in {
  "apps": {"type": "kv-v2"},
  "legacy": {"type": "kv"},
  "database": {"type": "database"},
  "root-ca": {"type": "pki", "config": {"max_lease_ttl": "87600h"}},
  "pki": {"type": "pki"},
}.items() if path ~ "/" not in mounts %}
{{ write("sys/mounts/" ~ path, settings) }}
{% endfor %}

{% set methods = salt.vault.query("GET", "sys/auth").data %}
{% if "approle/" not in methods %}
{{ write("sys/auth/approle", {"type": "approle"}) }}
{% endif %}
{% if "ldap/" not in methods %}
{{ write("sys/auth/ldap", {"type": "ldap"}) }}
{{ write("auth/ldap/config", {
  "url": site.ldap_url,
  "starttls": true,
  "certificate": site.ldap_ca,
  "binddn": "cn=vault,dc=example,dc=org",
  "bindpass": "service-password",
  "userdn": "ou=people,dc=example,dc=org",
  "userattr": "uid",
  "groupdn": "ou=groups,dc=example,dc=org",
}) }}
{{ write("auth/ldap/groups/unix", {"policies": ["app"]}) }}
{% endif %}

policy:
  vault.policy_present: [name: app, rules: {{ site.policy | json }}]

AppRole role:
  vault_approle.present:
    - name: app
    - token_policies: [app]
    - token_ttl: 20m
    - token_max_ttl: 2h
    - token_type: default
    - token_bound_cidrs: [127.0.0.0/8]
    - secret_id_bound_cidrs: [127.0.0.1/32]
    - secret_id_ttl: 24h
    - secret_id_num_uses: 5

database connection:
  vault_db.connection_present:
    - name: shop
    - plugin: postgresql
    - allowed_roles: [report, app]
    - connection_url: postgresql://{{ "{{username}}:{{password}}" }}@{{ site.database_address }}
    - username: {{ site.database_admin }}
    - password: {{ site.database_password }}
    - max_open_connections: 3
    - max_connection_lifetime: 5m

database role:
  vault_db.role_present:
    - name: app
    - connection: shop
    - default_ttl: 1h
    - max_ttl: 24h
    - credential_type: password
    - creation_statements: {% raw %}CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}';{% endraw %}

static database role:
  vault_db.static_role_present: [name: report, connection: shop, username: {{ site.database_account }}, rotation_period: 24h]

apps/web:
  vault_secret.present: [values: {password: first-value}]

legacy/web:
  vault_secret.present: [values: {password: second-value}]

root:
  module.run:
    - vault_pki.generate_root: [Example Root, mount: root-ca, issuer_name: first, key_type: ec, ttl: 87600h]
    - unless: [{fun: vault_pki.read_issuer, ref: first, mount: root-ca}]

intermediate:
  module.run:
    - slsutil.renderer: [path: "salt://intermediate.jinja", default_renderer: jinja]
    - unless: [{fun: vault_pki.get_default_issuer}]

certificate role:
  vault_pki.role_managed:
    - name: web
    - allowed_domains: [example.com]
    - allow_subdomains: true
    - allowed_uri_sans: ["spiffe://example.com/*"]
    - key_type: ec
    - max_ttl: 720h
    - not_before_duration: 20s

{% for name, is_verbatim in {"certificate": false, "verbatim certificate": true}.items() %}
{{ name }}:
  vault_pki.certificate_managed:
    - name: {{ site.home }}/{{ name }}.pem
    - private_key: {{ site.home }}/tls/client.key
    - role_name: web
    - common_name: www.example.com
    - alt_names: ["DNS:shop.example.com", "IP:192.0.2.1", "URI:spiffe://example.com/web"]
    - append_ca_chain: true
    - sign_verbatim: {{ is_verbatim }}
{% endfor %}

apps/retired: vault_secret.absent

{% for state in [
  "vault.policy_absent", "vault_approle.absent", "vault_db.connection_absent", "vault_db.role_absent", "vault_pki.role_absent"
] %}
{{ state }}:
  {{ state }}: [name: retired]
{% endfor %}
