package client

import (
	"socialweb.computer/infra-apiserver/internal/model/view"
)

// These types of the model are the arguments of most methods.
type (
	// Kind is an API kind.
	Kind = view.Kind
	// Target identifies an object.
	Target = view.Target
	// Deployment is an Infra or an EphemeralInfra.
	Deployment = view.Deployment
)

// These are the kinds that a Client reads.
var (
	Infras                    = view.Infras
	EphemeralInfras           = view.EphemeralInfras
	InfraCollections          = view.InfraCollections
	EphemeralInfraCollections = view.EphemeralInfraCollections
	ComputeContracts          = view.ComputeContracts
	AtprotoRepos              = view.AtprotoRepos
	ComputeOffers             = view.ComputeOffers
	ManagedDeployments        = view.ManagedDeployments
)
