package local

// Name by which ManagedDeployments and ComputeOffers call the provider.
const Name = "local"
