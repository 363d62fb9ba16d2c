package apiserver

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/client-go/util/cert"

	"socialweb.computer/infra-apiserver/internal/server/filters"
	"socialweb.computer/infra-apiserver/pkg/registry/execution"
)

// KCPOptions say how the server stands behind kcp, whose shards send the requests of
// their workspaces.
type KCPOptions struct {
	// ShardClientCAFile holds the authorities of the shards' client certificates, and
	// opens the door for shards. It is read again when it changes. "": shut.
	ShardClientCAFile string
	// ShardAllowedNames are patterns (as of path.Match) of the common names of shards.
	ShardAllowedNames []string
	// PathPrefix comes before /clusters/<workspace>/… in the URL that kcp is given; "":
	// nothing.
	PathPrefix string
	// ExecuteDIDs are the accounts whose records may be executed on the word of a
	// workspace: of any as "did:…", of one as "<workspace>/did:…".
	ExecuteDIDs []string
}

// NewKCPOptions returns the defaults: the door is shut.
func NewKCPOptions() *KCPOptions {
	return &KCPOptions{ShardAllowedNames: []string{"system:kcp:shard:*"}, PathPrefix: "/services/infra"}
}

// The names of the flags, which messages tell too.
const (
	flagShardCA      = "--kcp-shard-client-ca-file"
	flagShardNames   = filters.ShardNamesFlag
	flagKCPPrefix    = "--kcp-path-prefix"
	flagKCPExecution = execution.PolicyFlag
)

// AddFlags binds the options to flags.
func (o *KCPOptions) AddFlags(fs *pflag.FlagSet) {
	fs.StringVar(&o.ShardClientCAFile, flagShardCA[2:], o.ShardClientCAFile,
		"CA bundle for verifying the client certificates of kcp shards. Gives shards access to /clusters/<workspace>/…, and "+
			"exclusive access to the paths under "+flagKCPPrefix+". The file is reloaded when it changes.")
	fs.StringSliceVar(&o.ShardAllowedNames, flagShardNames[2:], o.ShardAllowedNames,
		"Allowed common names of shard certificates, as patterns in which * matches any text. kcp does not prescribe these names.")
	fs.StringVar(&o.PathPrefix, flagKCPPrefix[2:], o.PathPrefix,
		"Path prefix before /clusters/<workspace>/… in the URL that kcp uses for this server. May be empty.")
	fs.StringSliceVar(&o.ExecuteDIDs, flagKCPExecution[2:], o.ExecuteDIDs,
		"Accounts whose records a workspace may execute: DID for all workspaces, or WORKSPACE/DID for one. The server cannot "+
			"identify workspace users, so you cannot grant them the verb execute.")
}

// Validate tells everything that is wrong with the options, on this machine.
func (o *KCPOptions) Validate() []error {
	if o == nil {
		return nil
	}
	var errs []error
	if f := o.ShardClientCAFile; f != "" {
		if _, err := cert.CertsFromFile(f); err != nil {
			errs = append(errs, fmt.Errorf("%s %q: %w: specify a file with PEM certificates, or omit the flag", flagShardCA, f, cause(err)))
		}
		if len(o.ShardAllowedNames) == 0 {
			errs = append(errs, fmt.Errorf("%s is empty: specify at least one pattern, such as system:kcp:shard:*", flagShardNames))
		}
	}
	for _, p := range o.ShardAllowedNames {
		if _, err := path.Match(p, ""); err != nil || p == "" {
			errs = append(errs, fmt.Errorf("%s %q: invalid common name pattern: use a value such as system:kcp:shard:*", flagShardNames, p))
		}
	}
	if err := checkPathPrefix(o.PathPrefix); err != nil {
		errs = append(errs, err)
	}
	if _, err := filters.NewExecutePolicy(o.ExecuteDIDs); err != nil {
		errs = append(errs, err)
	}
	return errs
}

var pathPrefix = regexp.MustCompile(`^(/[A-Za-z0-9][A-Za-z0-9._~-]*)+$`)

// ownPaths are first segments that mean something else.
var ownPaths = []string{"api", "apis", "clusters", "debug", "flagz", "healthz", "livez", "logs", "metrics", "openapi", "readyz", "statusz", "version"}

func checkPathPrefix(p string) error {
	if p == "" {
		return nil
	}
	if !pathPrefix.MatchString(p) {
		return fmt.Errorf("%s %q: invalid path: use a value such as /services/infra, without a trailing slash, or leave it empty", flagKCPPrefix, p)
	}
	if first := strings.Split(p, "/")[1]; slices.Contains(ownPaths, first) {
		return fmt.Errorf("%s %q: /%s is reserved by the server: use a value such as /services/infra", flagKCPPrefix, p, first)
	}
	return nil
}

// door makes the door for shards; nil: it is shut.
func (o *KCPOptions) door(c *genericapiserver.RecommendedConfig) (*filters.Shards, error) {
	if o.ShardClientCAFile == "" {
		return nil, nil
	}
	d, err := filters.OpenToShards(&c.Config, o.ShardClientCAFile, o.ShardAllowedNames, o.PathPrefix)
	if err != nil {
		return nil, fmt.Errorf("%s %q: %w", flagShardCA, o.ShardClientCAFile, err)
	}
	return d, nil
}

// doorAndPolicy are what the options make.
func (o *KCPOptions) doorAndPolicy(c *genericapiserver.RecommendedConfig) (*filters.Shards, filters.ExecutePolicy, error) {
	if o == nil {
		return nil, nil, nil
	}
	policy, err := filters.NewExecutePolicy(o.ExecuteDIDs)
	if err != nil {
		return nil, nil, err
	}
	door, err := o.door(c)
	return door, policy, err
}
