version: 2
updates:
# These modules must use the same versions, so one pull request updates all of them.
- package-ecosystem: gomod
  directories: [/, /test/controlplane, /hack/deploy, /examples/provider]
  schedule:
    interval: weekly
  groups:
    go:
      patterns: ["*"]
  # An upgrade of Kubernetes also changes the Makefile and the generated code.
  ignore:
  - dependency-name: k8s.io/*
- package-ecosystem: gomod
  directories: [/hack/tools, /hack/nfpm, /hack/monitoring]
  schedule:
    interval: monthly
  groups:
    tools:
      patterns: ["*"]
- package-ecosystem: npm
  directories: [/internal/console/web, /test/pds]
  schedule:
    interval: monthly
  groups:
    npm:
      patterns: ["*"]
- package-ecosystem: github-actions
  directory: /
  schedule:
    interval: monthly
