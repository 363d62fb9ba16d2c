package recovery

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const lossPrefix = "infra.socialweb.computer/loss-"

// DeletedLoss is the failed final backup of a deleted Infra. It is stored in an annotation of an AtprotoRepo, because
// that object outlives the Infra, and everything that reports problems reads it.
type DeletedLoss struct {
	// Name is the name of the Infra.
	Name string `json:"name"`
	v1alpha1.GuestLoss
}

// LossAnnotation returns the name of the annotation for the guest of an award.
func LossAnnotation(award string) string {
	return fmt.Sprintf("%s%.8x", lossPrefix, sha256.Sum256([]byte(award)))
}

// DeletedLosses returns the valid losses in the annotations of an AtprotoRepo, in no particular order.
func DeletedLosses(repo *v1alpha1.AtprotoRepo) (losses []DeletedLoss) {
	for key, value := range repo.Annotations {
		var loss DeletedLoss
		if strings.HasPrefix(key, lossPrefix) && json.Unmarshal([]byte(value), &loss) == nil && key == LossAnnotation(loss.Award) {
			losses = append(losses, loss)
		}
	}
	return losses
}
