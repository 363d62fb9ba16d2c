# golangci-lint, at the version of hack/tools/go.mod. Run: make lint
version: "2"

run:
  timeout: 20m
  concurrency: 2
  build-tags: [e2e, postgres, soak]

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
    # The layers, from the top: cmd → internal/dev → pkg/apiserver →
    # internal/repos → pkg/registry → internal/repostore → internal/atproto.
    # A file may import what its rule allows; deeper paths win over shorter ones.
    depguard:
      rules:
        atproto:
          list-mode: lax
          files: ["**/internal/atproto/**", "!**/internal/atproto/contracttest/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "the client of a repository knows nothing above it"}]
          allow:
            - socialweb.computer/infra-apiserver/internal/atproto
            - socialweb.computer/infra-apiserver/internal/metrics
            - socialweb.computer/infra-apiserver/internal/publicaddr
            - socialweb.computer/infra-apiserver/internal/tracing
            - socialweb.computer/infra-apiserver/lexicons
        observation:
          list-mode: lax
          files: ["**/internal/metrics/**", "**/internal/tracing/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "every layer uses them, so they know none"}]
          allow: [socialweb.computer/infra-apiserver/internal/buildinfo]
        devpds:
          list-mode: lax
          files: ["**/internal/devpds/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "the embedded PDS shares no code with its client"}]
          allow: [socialweb.computer/infra-apiserver/internal/devpds]
        repostore:
          list-mode: lax
          files: ["**/internal/repostore/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "the storage knows repositories, not kinds"}]
          allow:
            - socialweb.computer/infra-apiserver/internal/repostore
            - socialweb.computer/infra-apiserver/internal/watchresume
            - socialweb.computer/infra-apiserver/internal/workspaces
            - socialweb.computer/infra-apiserver/internal/election
            - socialweb.computer/infra-apiserver/internal/fairly
            - socialweb.computer/infra-apiserver/internal/atproto
            - socialweb.computer/infra-apiserver/internal/metrics
            - socialweb.computer/infra-apiserver/internal/tracing
        credentials:
          list-mode: lax
          files: ["**/internal/credentials/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "credentials know the client alone"}]
          allow:
            - socialweb.computer/infra-apiserver/internal/credentials
            - socialweb.computer/infra-apiserver/internal/atproto
            - socialweb.computer/infra-apiserver/internal/kcp/export
        kcpexport:
          list-mode: lax
          files: ["**/internal/kcp/export/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "what a kcp shows is read below all else"}]
        apis:
          list-mode: lax
          files: ["**/pkg/apis/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "the types know no server"}]
          allow:
            - socialweb.computer/infra-apiserver/pkg/apis
            - socialweb.computer/infra-apiserver/lexicons
        registry:
          list-mode: lax
          files: ["**/pkg/registry/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "the registry knows the storage and the types"}]
          allow:
            - socialweb.computer/infra-apiserver/pkg/registry
            - socialweb.computer/infra-apiserver/pkg/apis
            - socialweb.computer/infra-apiserver/internal/repostore
            - socialweb.computer/infra-apiserver/internal/workspaces
            - socialweb.computer/infra-apiserver/internal/atproto
            - socialweb.computer/infra-apiserver/lexicons
        repos:
          list-mode: lax
          files: ["**/internal/repos/**", "!$test"]
          deny:
            - {pkg: socialweb.computer/infra-apiserver/cmd, desc: "a layer above"}
            - {pkg: socialweb.computer/infra-apiserver/internal/dev, desc: "a layer above"}
            - {pkg: socialweb.computer/infra-apiserver/pkg/apiserver, desc: "a layer above"}
            - {pkg: socialweb.computer/infra-apiserver/pkg/registry, desc: "objects are read through clients"}
        apiserver:
          list-mode: lax
          files: ["**/pkg/apiserver/**", "!$test"]
          deny:
            - {pkg: socialweb.computer/infra-apiserver/cmd, desc: "a layer above"}
            - {pkg: socialweb.computer/infra-apiserver/internal/dev, desc: "a layer above"}
            - {pkg: socialweb.computer/infra-apiserver/internal/devpds, desc: "for dev and tests alone"}
        kubectlinfra:
          list-mode: lax
          files: ["**/internal/kubectlinfra/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "the plugin is a client: of the server it knows how an object becomes a record"}]
          allow:
            - socialweb.computer/infra-apiserver/internal/kubectlinfra
            - socialweb.computer/infra-apiserver/internal/buildinfo
            - socialweb.computer/infra-apiserver/internal/atproto
            - socialweb.computer/infra-apiserver/internal/market$
            - socialweb.computer/infra-apiserver/internal/recovery$
            - socialweb.computer/infra-apiserver/internal/printable
            - socialweb.computer/infra-apiserver/lexicons
            - socialweb.computer/infra-apiserver/pkg/apis
            - socialweb.computer/infra-apiserver/pkg/generated
            - socialweb.computer/infra-apiserver/pkg/registry/socialweb/record
        controller:
          list-mode: lax
          files: ["**/internal/controller/**", "!**/internal/controller/command/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "the controller knows the API alone"}]
          allow:
            - socialweb.computer/infra-apiserver/internal/controller
            - socialweb.computer/infra-apiserver/internal/fairly
            - socialweb.computer/infra-apiserver/internal/kcp
            - socialweb.computer/infra-apiserver/internal/recovery$
            - socialweb.computer/infra-apiserver/internal/reconcile
            - socialweb.computer/infra-apiserver/pkg/apis
            - socialweb.computer/infra-apiserver/pkg/generated
        reconcile:
          list-mode: lax
          files: ["**/internal/reconcile/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "what controllers share knows none of them"}]
          allow:
            - socialweb.computer/infra-apiserver/internal/fairly
            - socialweb.computer/infra-apiserver/pkg/apis
            - socialweb.computer/infra-apiserver/pkg/generated
        hosting:
          list-mode: lax
          files: ["**/internal/hosting/**", "!**/internal/hosting/providertest/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "the hosting controller knows the API and its providers alone"}]
          allow:
            - socialweb.computer/infra-apiserver/internal/guest
            - socialweb.computer/infra-apiserver/internal/hosting
            - socialweb.computer/infra-apiserver/internal/reconcile
            - socialweb.computer/infra-apiserver/internal/vm
            - socialweb.computer/infra-apiserver/pkg/apis
            - socialweb.computer/infra-apiserver/pkg/generated
        vm:
          list-mode: lax
          files: ["**/internal/vm/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "a machine knows the agent in it alone"}]
          allow:
            - socialweb.computer/infra-apiserver/internal/guest
            - socialweb.computer/infra-apiserver/internal/publicaddr
            - socialweb.computer/infra-apiserver/internal/vm
        market:
          list-mode: lax
          files: ["**/internal/market/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "who deals on the market knows the API, repositories and guests alone"}]
          allow:
            - socialweb.computer/infra-apiserver/internal/market
            - socialweb.computer/infra-apiserver/internal/recovery$
            - socialweb.computer/infra-apiserver/internal/printable
            - socialweb.computer/infra-apiserver/internal/publicaddr
            - socialweb.computer/infra-apiserver/internal/atproto
            - socialweb.computer/infra-apiserver/internal/guest
            - socialweb.computer/infra-apiserver/internal/reconcile
            - socialweb.computer/infra-apiserver/lexicons
            - socialweb.computer/infra-apiserver/pkg/apis
            - socialweb.computer/infra-apiserver/pkg/generated
        guest:
          list-mode: lax
          files: ["**/internal/guest/**", "!$test"]
          deny: [{pkg: socialweb.computer/infra-apiserver, desc: "a guest knows nothing of the API, and its agent is small"}]
          allow: [socialweb.computer/infra-apiserver/internal/guest]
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
    # What reaches the log goes through klog; what a person is told through an
    # io.Writer that the caller gave.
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
        - G104 # errcheck's
        - G115 # conversions of integers: bounds are checked where they come from outside
        - G304 # files named by flags
        - G703 # the same
        - G101 # names of tokens are no tokens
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
      # Sentinels and constants are documented as "Name: what it says".
      - linters: [revive]
        text: 'comment on exported (var|const) .* should be of the form'
      # A test may be long, run programs and make files.
      - path: _test\.go
        linters: [errchkjson, forbidigo, funlen, gocyclo, gosec, noctx, unparam]
      # A generator tells its failure and ends.
      - path: ^hack/
        linters: [forbidigo]
      - path: ^(test|internal/test[a-z]+|internal/atproto/contracttest)/
        linters: [forbidigo, funlen, gosec, noctx]

formatters:
  enable: [gofmt, goimports]
  settings:
    goimports:
      local-prefixes: [socialweb.computer/infra-apiserver]
  exclusions:
    generated: strict
