// Package export reads what kcp exposes to the provider of an APIExport: the URL of each shard's
// virtual workspace, the APIBindings of the workspaces that bind the export, and the objects covered
// by their accepted permission claims.
//
//	client, err := export.New(config, "computecontracts")
//	slice, err := client.Slice(ctx)
//	err = client.Get(ctx, slice.URLs[0]+"/clusters/*/apis/…", &list)
//
// The client uses net/http directly. Responses can contain secrets, so their content never appears in
// this package's logs or errors at any verbosity.
package export
