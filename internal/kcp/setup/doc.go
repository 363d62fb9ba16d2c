// Package setup prepares the provider workspace in kcp. It applies the manifests in artifacts/kcp
// and checks that requests from tenants will be able to reach this server.
//
// Start reading at Init, which runs the steps in order. Each check has its own file.
//
// # Behavior of kcp v0.32.3
//
//   - CachedResource is served in every workspace, but is reconciled only with the CacheAPIs
//     feature gate. Without the gate, it never gets a condition.
//   - A shard selects an endpoint from the InfraEndpointSlice. The endpoint's URL must start with the
//     shard's --shard-virtual-workspace-url. Every request fails unless exactly one endpoint
//     matches. The shard publishes that flag as Shard.spec.virtualWorkspaceURL in the root workspace.
//   - An APIResourceSchema is immutable. Existing bindings automatically follow an APIExport to
//     new schemas.
//   - An APIExport reports the IdentityValid condition. VirtualWorkspaceURLsReady requires a
//     deprecated feature gate.
//
// # Changes in kcp v0.33
//
// This list is based on kcp's source code. The code in adapt.go detects these changes.
//
//   - CachedResource is renamed to ClusterCachedResource.
//   - The APIExport field storage.virtual.identityHash, which v0.32 requires, is removed.
//   - kcp creates a ClusterCachedResource for the object that an APIExport references. It still
//     allows only one for each resource.
package setup
