nameReference:
- kind: Secret
  version: v1
  fieldSpecs:
  - {group: socialweb.computer, kind: Infra, path: spec/secrets/secretRef/name}
  - {group: socialweb.computer, kind: Infra, path: spec/secrets/secretsRef/name}
  - {group: socialweb.computer, kind: Infra, path: spec/backups/secretRef/name}
  - {group: socialweb.computer, kind: EphemeralInfra, path: spec/secrets/secretRef/name}
  - {group: socialweb.computer, kind: EphemeralInfra, path: spec/secrets/secretsRef/name}
  - {group: socialweb.computer, kind: ComputeContract, path: spec/secretsRef/name}
