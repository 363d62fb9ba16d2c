// Package registry contains the code shared by the registries of all kinds: workspace-aware storage
// keys, metadata rules, the status subresource and printer columns. Its subpackages implement the
// strategies.
//
// Nothing here talks to atproto. A strategy sees an ordinary storage.Interface, and package
// internal/storage/repostore turns its calls into reads and writes of records. Package socialweb/record
// tells that store how an object maps to a record. A request passes these layers, from the outside in:
//
//	registry.REST             the kind's strategy, in the upstream genericregistry.Store
//	apiserver.withinQuota     limits the objects and bytes of a workspace
//	apiserver.withQuotas      only ManagedDeployments: writes the TenantQuota in the same transaction
//	repostore.dryRunStorage   evaluates a dry run against the record
//	watchresume               resumes a watch that is older than the cache from etcd's history
//	repostore.oneNameStorage  only Infras and EphemeralInfras: limits the barrier of a list for one name
//	repostore.oldEtcdStorage  bypasses the cache where an old etcd cannot keep it current
//	cacher.CacheDelegator     the upstream watch cache
//	repostore.Store           only Infras and EphemeralInfras: reads and writes the record at the PDS
//	repostore.timeoutStorage  turns an outage of the store into a quick error
//	etcd3                     the upstream store, which keeps the complete object
//
// Package apiserver assembles the first three layers, and repostore's Hub.Decorator the others.
package registry
