// Package setup prepares the provider workspace in kcp. It applies the manifests in artifacts/kcp
// and checks the prerequisites for tenant requests to reach this server.
//
// Start reading at Init, which runs the steps in order. Each check has its own file.
//
// # Behavior of kcp v0.32.3
//
//   - CachedResource is served in every workspace, but is reconciled only with the CacheAPIs
//     feature gate. Without the gate, it never gets a condition.
//   - A shard uses the InfraEndpointSlice endpoint whose URL has the shard's
//     --shard-virtual-workspace-url as a string prefix. Every request fails unless exactly one
//     matches. The shard publishes that URL as Shard.spec.virtualWorkspaceURL in the root workspace.
//   - An APIResourceSchema is immutable. Existing bindings automatically follow an APIExport to
//     new schemas.
//   - An APIExport reports the IdentityValid condition. VirtualWorkspaceURLsReady requires a
//     deprecated feature gate.
//
// # Changes in kcp v0.33
//
// These are taken from kcp's sources. adapt.go detects them.
//
//   - CachedResource is renamed to ClusterCachedResource.
//   - The APIExport field storage.virtual.identityHash, which v0.32 requires, is removed.
//   - kcp creates a ClusterCachedResource for the object that an APIExport references. It still
//     allows only one for each resource.
package setup
