package market

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/bluesky-social/indigo/atproto/atdata"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// Account reads and writes the market records of an AtprotoRepo through the API server. It does not
// retry after a 429 or 503 response. Use apierrors.SuggestsClientDelay to get the delay from the
// error.
type Account struct {
	// API is the client of the AtprotoRepo's workspace.
	API rest.Interface
	// Repo is the name of the AtprotoRepo.
	Repo string
}

// ownRecord is a record in a response from the market subresource.
type ownRecord struct {
	URI   string          `json:"uri"`
	CID   string          `json:"cid"`
	Value json.RawMessage `json:"value"`
}

func (a Account) path(method string) []string {
	return []string{"market", "com.atproto.repo." + method}
}

// Get returns a record, or nil if it does not exist.
func (a Account) Get(ctx context.Context, key atproto.Key) (*atproto.Record, error) {
	raw, err := responseBody(a.API.Get().Resource("atprotorepos").Name(a.Repo).SubResource(a.path("getRecord")...).
		Param("collection", key.Collection).Param("rkey", key.RKey).MaxRetries(0).Do(ctx))
	if isNoRecord(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("own record %s: %w", key.Path(), err)
	}
	var out ownRecord
	if err := json.Unmarshal(raw, &out); err != nil {
		return nil, fmt.Errorf("own record %s: %w", key.Path(), err)
	}
	return out.record()
}

// List returns the records of a collection by record key.
func (a Account) List(ctx context.Context, collection string) (map[string]*atproto.Record, error) {
	records := map[string]*atproto.Record{}
	for cursor := ""; ; {
		raw, err := responseBody(a.API.Get().Resource("atprotorepos").Name(a.Repo).SubResource(a.path("listRecords")...).
			Param("collection", collection).Param("limit", "100").Param("cursor", cursor).MaxRetries(0).Do(ctx))
		if err != nil {
			return nil, fmt.Errorf("own records %s: %w", collection, err)
		}
		var page struct {
			Cursor  string      `json:"cursor"`
			Records []ownRecord `json:"records"`
		}
		if err := json.Unmarshal(raw, &page); err != nil {
			return nil, fmt.Errorf("own records %s: %w", collection, err)
		}
		for _, r := range page.Records {
			_, key := SplitURI(r.URI)
			if records[key.RKey], err = r.record(); err != nil {
				return nil, err
			}
		}
		if cursor = page.Cursor; cursor == "" || len(page.Records) == 0 {
			return records, nil
		}
	}
}

// Put replaces a record if it has the given CID, or creates the record if the given CID is empty. A
// mismatch causes a Conflict.
func (a Account) Put(ctx context.Context, key atproto.Key, value map[string]any, was string) error {
	return a.post(ctx, "putRecord", key, map[string]any{"record": value, "swapRecord": orNull(was)})
}

// Delete deletes a record if it has the given CID. A mismatch causes a Conflict.
func (a Account) Delete(ctx context.Context, key atproto.Key, was string) error {
	return a.post(ctx, "deleteRecord", key, map[string]any{"swapRecord": was})
}

func (a Account) post(ctx context.Context, method string, key atproto.Key, in map[string]any) error {
	in["collection"], in["rkey"] = key.Collection, key.RKey
	body, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("own record %s: %w", key.Path(), err)
	}
	err = a.API.Post().Resource("atprotorepos").Name(a.Repo).SubResource(a.path(method)...).
		SetHeader("Content-Type", "application/json").Body(body).MaxRetries(0).Do(ctx).Error()
	if err != nil {
		return fmt.Errorf("own record %s: %w", key.Path(), err)
	}
	return nil
}

// responseBody returns the body of a response, or an error with the server's message.
func responseBody(r rest.Result) ([]byte, error) {
	if err := r.Error(); err != nil {
		return nil, err
	}
	return r.Raw()
}

func (r ownRecord) record() (*atproto.Record, error) {
	value, err := atdata.UnmarshalJSON(r.Value)
	if err != nil {
		return nil, fmt.Errorf("own record %s: %w", r.URI, err)
	}
	return &atproto.Record{CID: r.CID, Value: value}, nil
}

func orNull(cid string) any {
	if cid == "" {
		return nil
	}
	return cid
}

// isNoRecord reports whether err is a NotFound error for the record. It returns false if the
// AtprotoRepo itself was not found.
func isNoRecord(err error) bool {
	if !apierrors.IsNotFound(err) {
		return false
	}
	status, ok := err.(apierrors.APIStatus)
	return ok && status.Status().Details != nil && status.Status().Details.Kind == "records"
}
