package lifecycle

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// provisionalPrefix marks a provisional value of AnnotationBaseline, which matches every spec. An
// undeleted guest has such a baseline until its contract is first edited. The undelete command
// recreates the contract from an rfp, which lacks the original user data and keys. The first edit
// probably restores the user data and keys, so it must not cause the guest to be replaced.
const provisionalPrefix = "provisional-"

// Undeletion returns a ComputeContract through which a contract reuses the disk of an ended guest.
// It returns an error if the contract cannot use the disk. The caller must pass all
// ComputeContracts of the workspace.
func Undeletion(account recovery.Account, repo string, disk *recovery.KeptDisk, d *Deployment, contract string, existing []v1alpha1.ComputeContract, now time.Time) (*v1alpha1.ComputeContract, error) {
	object, err := AdoptionMeta(d, contract, existing)
	if err != nil {
		return nil, err
	}
	c := d.contract(contract)
	if equality.Semantic.DeepEqual(declaration(c), declaration(&disk.Contract)) {
		object.Annotations[v1alpha1.AnnotationBaseline] = provisionalBaseline(c)
	}
	cc, err := account.Undeletion(repo, disk, object, existing, now)
	if err != nil {
		return nil, err
	}
	cc.Spec.SetPower(d.firstPower(c))
	return cc, nil
}

// declaration returns a copy of a contract without the fields that are changed by commands such as
// "request" and "restart".
func declaration(c *v1alpha1.Contract) v1alpha1.Contract {
	out := *c
	out.Name, out.State, out.PowerState, out.RestartToken = "", "", "", ""
	return out
}

func provisionalBaseline(c *v1alpha1.Contract) string {
	text, err := json.Marshal(declaration(c))
	if err != nil {
		return provisionalPrefix // unreachable: every field can be encoded
	}
	sum := sha256.Sum256(text)
	return provisionalPrefix + hex.EncodeToString(sum[:16])
}

// firstEdit reports whether a contract has changed since its ComputeContract got a provisional baseline.
func firstEdit(c *v1alpha1.Contract, cc *v1alpha1.ComputeContract) bool {
	baseline := cc.Annotations[v1alpha1.AnnotationBaseline]
	return strings.HasPrefix(baseline, provisionalPrefix) && baseline != provisionalBaseline(c)
}
