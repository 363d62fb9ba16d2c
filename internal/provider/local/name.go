package local

// Name is the name that ManagedDeployments and ComputeOffers use to select this provider.
const Name = "local"
