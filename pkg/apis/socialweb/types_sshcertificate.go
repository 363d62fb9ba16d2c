package socialweb

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// SSHCertificateRequest requests a short-lived SSH certificate for logging in to the guest of a
// ComputeContract.
type SSHCertificateRequest struct {
	metav1.TypeMeta
	// Standard object's metadata.
	metav1.ObjectMeta
	// spec contains the parameters of the request.
	Spec SSHCertificateRequestSpec
	// status is the result of the request.
	Status SSHCertificateRequestStatus
}

// SSHCertificateRequestSpec contains the parameters of a certificate request.
type SSHCertificateRequestSpec struct {
	// publicKey is the key to sign, in authorized_keys format, at most 8192 bytes. If empty, no
	// certificate is issued.
	PublicKey string
}

// SSHCertificateRequestStatus is the result of a certificate request.
type SSHCertificateRequestStatus struct {
	// certificate is the certificate for publicKey, in authorized_keys format.
	Certificate string
	// expirationTimestamp is when the certificate expires. Open sessions are not affected.
	ExpirationTimestamp *metav1.Time
	// authority is the public key of the certificate authority, in the form 'type base64'. The authority
	// is unique to this ComputeContract.
	Authority string
	// user to log in as.
	User string
	// endpoint is the guest's SSH endpoint. It is absent until the guest exists.
	Endpoint *ContractEndpoint
	// sshHostKeys are the public host keys of the guest.
	SSHHostKeys []string
}
