package atproto_test

import (
	"context"
	"errors"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/budget"
)

// This example reads a record, and then updates it only if it has not changed in the meantime. It
// also shows how to handle a failed update.
func Example() {
	ctx := context.Background()
	budgets := budget.NewRegistry(budget.Options{})
	repo, err := atproto.Login(ctx, "https://pds.example",
		atproto.Credentials{Identifier: "alice.example", Password: "app-password"},
		atproto.LoginOptions{Budget: budgets.For("https://pds.example")})
	if err != nil {
		return // for instance atproto.ErrUnauthorized, atproto.ErrUnavailable
	}
	key := atproto.Key{Collection: "computer.socialweb.infra", RKey: "a"}
	rec, err := repo.GetRecord(ctx, key)
	if err != nil {
		return // for instance atproto.ErrRecordNotFound
	}
	rec.Value["description"] = "changed"
	res, err := repo.PutRecord(ctx, key, rec.Value, atproto.Swap{CID: rec.CID})
	switch {
	case errors.Is(err, atproto.ErrInvalidSwap):
		fmt.Println("another client changed the record: read it again")
	case errors.Is(err, atproto.ErrUnknownOutcome):
		fmt.Println("the write may have been applied, or may be applied later: read the record")
	case err == nil && res.Commit == nil:
		fmt.Println("the record already had this content; the swap was not checked")
	}
}
