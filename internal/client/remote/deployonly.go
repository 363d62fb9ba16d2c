package remote

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

const deployOnlyRemedy = "use a key without --deploy-only in the server's authorized_keys"

// deployOnly passes on the requests in deployRules, and the connections to the SSH ports of guests.
type deployOnly struct {
	api       http.Handler
	contracts typed.ComputeContractInterface
}

func (d deployOnly) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodConnect {
		d.connect(w, r)
		return
	}
	if err := admit(r); err != nil {
		forbid(w, fmt.Sprintf("this SSH key allows only deploy, expose and status, which %v: %s", err, deployOnlyRemedy))
		return
	}
	d.api.ServeHTTP(w, r)
}

func (d deployOnly) connect(w http.ResponseWriter, r *http.Request) {
	list, err := d.contracts.List(r.Context(), metav1.ListOptions{})
	if err != nil {
		failService(w, r, err)
		return
	}
	for i := range list.Items {
		if servesSSH(&list.Items[i], r.Host) {
			connect(w, r)
			return
		}
	}
	fail(w, StepGuest, fmt.Errorf("%s is not the SSH port of a guest", r.Host), deployOnlyRemedy)
}

func servesSSH(cc *v1alpha1.ComputeContract, address string) bool {
	if compute.Ended(cc) { // Another program may have its port now.
		return false
	}
	for _, e := range cc.Status.Endpoints {
		if e.Name == "ssh" && net.JoinHostPort(e.Address, strconv.Itoa(int(e.Port))) == address {
			return true
		}
	}
	return false
}

// forbid answers as the API does to a user without a permission, so that plugins skip an optional request.
func forbid(w http.ResponseWriter, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusForbidden)
	status := metav1.Status{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Status"},
		Status:   metav1.StatusFailure, Code: http.StatusForbidden, Reason: metav1.StatusReasonForbidden, Message: message,
	}
	_ = json.NewEncoder(w).Encode(status) //nolint:errchkjson // the client notices a broken stream
}
