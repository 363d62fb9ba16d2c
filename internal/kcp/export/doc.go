// Package export reads the data that kcp exposes to the provider of an APIExport. It finds the URL
// of each shard's virtual workspace, and lists the APIBindings that refer to the export. It also
// reads the objects that accepted permission claims make accessible.
//
//	client, err := export.New(config, "computecontracts")
//	slice, err := client.Slice(ctx)
//	err = client.Get(ctx, slice.URLs[0]+"/clusters/*/apis/…", &list)
//
// The client uses net/http directly. Responses can contain secrets, so their content never appears in
// this package's logs or errors at any verbosity.
package export
