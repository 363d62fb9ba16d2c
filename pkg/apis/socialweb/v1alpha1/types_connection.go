package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Connection lets the programs of one guest reach a loopback port of another guest, at the host name
// TO.internal. The connection is encrypted, and follows the guests when they move.
type Connection struct {
	// from is the contract whose guest connects.
	// +required
	From string `json:"from"`
	// to is the contract whose guest has the service.
	// +required
	To string `json:"to"`
	// port is the TCP port on which the service listens, 1 to 65535. The contract need not declare it.
	// +required
	Port int32 `json:"port"`
	// localPort is the port of TO.internal. It defaults to port. Set it if the connecting guest has a
	// server of its own on that port.
	// +optional
	LocalPort int32 `json:"localPort,omitempty"`
}

// ContractApproval records what users have approved for the guests of one contract, so that an edit of
// the record cannot grant access. The server and `kubectl infra agree` write it.
type ContractApproval struct {
	// contract is the name of the contract in spec.contracts.
	// +required
	Contract string `json:"contract"`
	// sshKeys has the time at which a user who may log in added each key, by the key's digest. Only such a
	// key is added to a running guest.
	// +optional
	SSHKeys map[string]metav1.MicroTime `json:"sshKeys,omitempty"`
	// recipient is the fingerprint, as in spec.secrets, of the guests that may use the contract's
	// connections. While it does not match, the contract gets no new guest.
	// +optional
	Recipient string `json:"recipient,omitempty"`
	// connectedGuests lists the UIDs of up to two existing ComputeContracts that may also use the connections.
	// +optional
	// +listType=atomic
	ConnectedGuests []types.UID `json:"connectedGuests,omitempty"`
	// secretGuests lists the UIDs of up to two ComputeContracts that receive the contract's Secret, although
	// they were not requested with it.
	// +optional
	// +listType=atomic
	SecretGuests []types.UID `json:"secretGuests,omitempty"`
}
