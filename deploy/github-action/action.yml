name: hyperion-vault secrets
description: Log in with the job's identity, and set secrets as masked environment variables for the later steps.
inputs:
  address:
    description: The vault's URL.
    required: true
  role:
    description: The login role, as created by `hyperion-vault setup github`.
    required: true
  project:
    description: The name or full path of a project. Set it together with `environment`.
  environment:
    description: The environment of the project, which gets the same values as with `hyperion-vault run`.
  secrets:
    description: Folders or maps, one per line, in place of an environment or on top of it. Later ones override earlier ones.
  mount:
    description: The path of the auth method.
    default: github
  audience:
    description: The audience of the job's ID token. Defaults to the address.
  release:
    description: URL or directory of a release from which to install the client. Omit it if the runner has the client.
  key-file:
    description: Path of the publisher's public key. The step fails unless that key has signed the release.
  sha256:
    description: Expected SHA-256 of the release's SHA256SUMS.
runs:
  using: composite
  steps:
    - shell: bash
      run: bash "$GITHUB_ACTION_PATH/load.sh"
      env:
        INPUT_ADDRESS: ${{ inputs.address }}
        INPUT_ROLE: ${{ inputs.role }}
        INPUT_PROJECT: ${{ inputs.project }}
        INPUT_ENVIRONMENT: ${{ inputs.environment }}
        INPUT_SECRETS: ${{ inputs.secrets }}
        INPUT_MOUNT: ${{ inputs.mount }}
        INPUT_AUDIENCE: ${{ inputs.audience }}
        INPUT_RELEASE: ${{ inputs.release }}
        INPUT_KEY_FILE: ${{ inputs.key-file }}
        INPUT_SHA256: ${{ inputs.sha256 }}
