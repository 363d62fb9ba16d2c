package standalone

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/offerings"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/installation"
)

// reloader applies changes of request.bidders and offer.requesters to the running service. This
// avoids a restart, which would end every connection through the relay. Changes to other keys are
// reported but not applied, because the user may still be editing the file.
type reloader struct {
	path string
	// The applied field is the configuration in effect. The seen field is the content of the file
	// when it was last handled.
	applied *Config
	seen    []byte
}

// run checks the file twice a second until ctx is canceled.
func (r *reloader) run(ctx context.Context, running installation.Running) {
	wasEmpty := false
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		data, _ := os.ReadFile(r.path) // a missing file is reported as empty
		// The file can be empty briefly while an editor replaces it. An empty file is therefore
		// ignored unless the previous check also found it empty.
		replacing := len(data) == 0 && !wasEmpty
		if wasEmpty = len(data) == 0; replacing || r.seen != nil && bytes.Equal(data, r.seen) {
			return
		}
		if err := r.reload(ctx, running, data); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to apply the configuration, and will retry", "path", r.path)
			return
		}
		r.seen = append([]byte{}, data...)
	}, time.Second/2)
}

// reload handles a new version of the file. It returns only errors that are worth a retry.
func (r *reloader) reload(ctx context.Context, running installation.Running, data []byte) error {
	log := klog.FromContext(ctx).WithValues("path", r.path)
	file, err := parseConfig(data)
	var next *Config
	if err == nil {
		next = r.applied.withAccountsOf(file)
		err = next.validate()
	}
	if err != nil {
		log.Error(err, "Ignoring the changed configuration: correct it, or the next start may fail")
		return nil
	}
	if next.Request != nil && !slices.Equal(next.Request.Bidders, r.applied.Request.Bidders) {
		running.Controllers.Requester.SetBidders(next.Request.Bidders)
		log.Info("Applied request.bidders", "accounts", describe(next.Request.Bidders))
	}
	if next.Offer != nil && !slices.Equal(next.Offer.Requesters, r.applied.Offer.Requesters) {
		if err := setRequesters(ctx, running, next.Offer.Requesters); err != nil {
			return err
		}
		log.Info("Applied offer.requesters", "accounts", describe(next.Offer.Requesters))
	}
	if r.applied = next; !equality.Semantic.DeepEqual(next, file) {
		log.Info("The configuration has changes that take effect only when you restart the service")
	}
	return announceBidders(ctx, running, next.Request)
}

// withAccountsOf returns a copy of c whose account lists come from the given configuration. A list
// is replaced only if the section that contains the list exists in both configurations.
func (c *Config) withAccountsOf(other *Config) *Config {
	next := *c
	if c.Request != nil && other.Request != nil {
		next.Request = new(*c.Request)
		next.Request.Bidders = other.Request.Bidders
	}
	if c.Offer != nil && other.Offer != nil {
		next.Offer = new(*c.Offer)
		next.Offer.Requesters = other.Offer.Requesters
	}
	return &next
}

// digest identifies the settings that take effect only when the service starts.
func (c *Config) digest() string {
	settings := c.withAccountsOf(&Config{Request: &Request{}, Offer: &Offer{}})
	settings.Port = c.port()
	data, _ := json.Marshal(settings) //nolint:errchkjson // every field can be encoded
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

func setRequesters(ctx context.Context, running installation.Running, requesters []string) error {
	api, err := offerClient(running.Server)
	if err != nil {
		return err
	}
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"requesters": requesters}})
	if err != nil {
		return err
	}
	_, err = api.ComputeOffers().Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: name})
	return framework.IgnoreGone(err)
}

// announceBidders tells `kubectl infra offers` about request.bidders. The request may be nil.
func announceBidders(ctx context.Context, running installation.Running, request *Request) error {
	c, err := client.New(running.Server)
	if err != nil {
		return err
	}
	annotations := map[string]any{offerings.AnnotationBidders: nil}
	if request != nil {
		annotations[offerings.AnnotationBidders] = strings.Join(request.Bidders, ",")
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": annotations}})
	if err != nil {
		return err
	}
	_, err = c.API.AtprotoRepos().Patch(ctx, installation.RepoName, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: name})
	return framework.IgnoreGone(err)
}
