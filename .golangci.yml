# golangci-lint, at the version of hack/tools/go.mod. Run: make lint
version: "2"

run:
  concurrency: 2
  build-tags: [e2e, helm, postgres, soak]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: none
  enable:
    - asasalint
    - bidichk
    - bodyclose
    - copyloopvar
    - depguard
    - durationcheck
    - errcheck
    - errchkjson
    - errname
    - errorlint
    - fatcontext
    - forbidigo
    - funlen
    - gocheckcompilerdirectives
    - gochecksumtype
    - gocritic
    - gocyclo
    - gosec
    - govet
    - ineffassign
    - intrange
    - makezero
    - mirror
    - misspell
    - nilerr
    - noctx
    - nolintlint
    - nosprintfhostport
    - perfsprint
    - predeclared
    - reassign
    - revive
    - spancheck
    - staticcheck
    - testifylint
    - unconvert
    - unparam
    - unused
    - usestdlibvars
    - usetesting
    - wastedassign
    - whitespace

  settings:
    misspell:
      ignore-rules: [creater] # the name of an interface in k8s.io/apiserver
    # test/docs checks the order of the layers in docs/architecture.md. These rules forbid imports that it would allow.
    depguard:
      rules:
        clients:
          list-mode: lax
          files: ["**/internal/{client,console,controller,gateway,problem,provider,cmd/kubectlinfra}/**", "!$test"]
          deny:
            - {pkg: socialweb.computer/infra-apiserver/internal/apiserver, desc: "a client must not link the server"}
            - {pkg: socialweb.computer/infra-apiserver/internal/storage, desc: "a client uses the API"}
        tasks:
          list-mode: lax
          files: ["**/internal/client/**", "!$test"]
          deny:
            - {pkg: github.com/spf13, desc: "commands and flags belong in internal/cmd"}
            - {pkg: golang.org/x/term, desc: "terminals belong in internal/cmd"}
        server:
          list-mode: lax
          files: ["**/internal/apiserver/**", "!$test"]
          deny:
            - {pkg: socialweb.computer/infra-apiserver/internal/controller, desc: "controllers are clients of the server"}
            - {pkg: socialweb.computer/infra-apiserver/internal/atproto/devpds, desc: "only the dev server and tests embed a PDS"}
        guests:
          list-mode: lax
          files: ["**/internal/{guest,backup,compose/*,cmd/infraguest,model/projectreport}/**", "!$test"]
          deny:
            - {pkg: socialweb.computer/infra-apiserver/pkg, desc: "the agent stays small, and does not use the API"}
            - {pkg: k8s.io/client-go, desc: "the agent stays small, and does not use the API"}
        storage:
          list-mode: lax
          files: ["**/internal/storage/repostore/**", "**/examples/notes/**", "!$test"]
          deny:
            - {pkg: socialweb.computer/infra-apiserver/pkg/apis, desc: "the storage does not depend on particular kinds"}
            - {pkg: socialweb.computer/infra-apiserver/internal/model, desc: "the storage does not depend on particular kinds"}
            - {pkg: socialweb.computer/infra-apiserver/pkg/generated, desc: "the storage does not depend on particular kinds"}
        devpds:
          list-mode: lax
          files: ["**/internal/atproto/devpds/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver/internal/atproto, desc: "the embedded PDS shares no code with its client"}]
          allow: [socialweb.computer/infra-apiserver/internal/atproto/devpds]
        everywhere:
          list-mode: lax
          files: ["$all"]
          deny:
            - {pkg: io/ioutil, desc: "use io and os"}
            - {pkg: math/rand$, desc: "use math/rand/v2"}
            - {pkg: github.com/pkg/errors, desc: "use errors and fmt"}
            - {pkg: github.com/bluesky-social/indigo/carstore, desc: "legacy"}
            - {pkg: github.com/bluesky-social/indigo/events, desc: "legacy; see internal/atproto/events"}
            - {pkg: github.com/bluesky-social/indigo/mst, desc: "legacy; use atproto/repo/mst"}
            - {pkg: github.com/bluesky-social/indigo/repo$, desc: "legacy; use atproto/repo"}
            - {pkg: github.com/bluesky-social/indigo/repomgr, desc: "legacy"}
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    # Log through klog, and write output for users to an io.Writer that the caller provides.
    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: '^(fmt\.Print(|f|ln)|print|println)$', msg: write to the writer that the options name}
        - {pattern: '.*', pkg: ^log$, msg: use klog}
        - {pattern: '^klog\.(Info|Infof|Warning|Warningf|Error|Errorf|Fatal|Fatalf)$', msg: use structured logging}
    funlen:
      lines: 90
      statements: 60
    gocritic:
      enabled-tags: [diagnostic, performance, style]
      disabled-checks: [builtinShadow, hugeParam, importShadow, initClause, rangeValCopy, unnamedResult, whyNoLint]
    gocyclo:
      min-complexity: 25
    gosec:
      excludes:
        - G104 # errcheck covers this
        - G115 # integer conversions: external input is range-checked where it enters
        - G304 # files named by flags
        - G703 # files named by flags
        - G101 # reports identifiers that only name a token
        - G404 # jitter needs no cryptographic randomness
    govet:
      enable-all: true
      disable: [fieldalignment, shadow]
    nolintlint:
      require-explanation: true
      require-specific: true
    perfsprint:
      integer-format: false
    revive:
      enable-all-rules: false
      rules:
        - name: blank-imports
        - name: context-as-argument
          arguments: [{allowTypesBefore: "*testing.T,testing.TB,*testing.B"}]
        - name: context-keys-type
        - name: dot-imports
        - name: early-return
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
          arguments: [sayRepetitiveInsteadOfStutters]
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: unused-parameter
        - name: use-any
        - name: var-declaration
        - name: var-naming
    staticcheck:
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023, "-QF*"]

  exclusions:
    generated: strict
    rules:
      # Sentinels and constants are documented as "Name: meaning".
      - linters: [revive]
        text: 'comment on exported (var|const) .* should be of the form'
      # A test may be long, run programs and create files.
      - path: _test\.go
        linters: [errchkjson, forbidigo, funlen, gocyclo, gosec, noctx, unparam]
      # A generator prints its error and exits.
      - path: ^hack/
        linters: [forbidigo]
      - path: ^(test|internal/testutil|internal/provider/fake|internal/atproto/contracttest)/
        linters: [forbidigo, funlen, gosec, noctx]

formatters:
  enable: [gofmt, goimports]
  settings:
    goimports:
      local-prefixes: [socialweb.computer/infra-apiserver]
  exclusions:
    generated: strict
