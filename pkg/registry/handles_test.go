package registry

import (
	"context"
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

func TestAccountColumnsShowHandles(t *testing.T) {
	did := func(o runtime.Object) string { return "did:web:" + o.(metav1.Object).GetName() }
	columns := Columns{
		Narrow: []Column{{Name: "DID", Cell: did}}, Wide: []Column{{Name: "Tenant", Cell: did, Account: true}},
		Handles: func(context.Context, []string) map[string]string {
			return map[string]string{"did:web:a": "a.example.com"}
		},
	}
	table, err := columns.ConvertToTable(t.Context(), &metav1.PartialObjectMetadataList{Items: []metav1.PartialObjectMetadata{
		{ObjectMeta: metav1.ObjectMeta{Name: "a"}}, {ObjectMeta: metav1.ObjectMeta{Name: "b"}},
	}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	const want = "[a did:web:a <unknown> a.example.com] [b did:web:b <unknown> did:web:b]"
	if got := fmt.Sprint(table.Rows[0].Cells, table.Rows[1].Cells); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
