package registry

import (
	"cmp"
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/meta/table"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"

	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// Columns is a table convertor. A table shows the name, the narrow columns, the age, and then the
// wide columns.
type Columns struct {
	// Narrow columns appear between NAME and AGE. Wide columns appear after AGE, and only with -o
	// wide.
	Narrow, Wide []Column
	// Handles returns a map from DID to handle for the given accounts, and omits accounts whose
	// handle is unknown. If Handles is nil, the table shows DIDs.
	Handles func(ctx context.Context, dids []string) map[string]string
}

// Column defines one column of a kind's table.
type Column struct {
	// Name is the column's header, and Description explains the column to API clients.
	Name, Description string
	// Cell returns the column's text for one object.
	Cell func(runtime.Object) string
	// Account is true if the cell can contain a DID. The table shows the account's handle instead
	// of that DID.
	Account bool
}

var _ rest.TableConvertor = Columns{}

// ConvertToTable implements rest.TableConvertor for an object or a list.
func (c Columns) ConvertToTable(ctx context.Context, obj, opts runtime.Object) (*metav1.Table, error) {
	t := &metav1.Table{}
	rows, err := table.MetaToTableRow(obj, func(obj runtime.Object, _ metav1.Object, name, age string) ([]any, error) {
		cells := []any{name}
		for _, col := range c.Narrow {
			cells = append(cells, cellOf(col, obj))
		}
		cells = append(cells, age)
		for _, col := range c.Wide {
			cells = append(cells, cellOf(col, obj))
		}
		return cells, nil
	})
	if err != nil {
		return nil, err
	}
	t.Rows = rows
	c.showHandles(ctx, rows)
	if l, err := meta.ListAccessor(obj); err == nil {
		t.ResourceVersion, t.Continue, t.RemainingItemCount = l.GetResourceVersion(), l.GetContinue(), l.GetRemainingItemCount()
	} else if m, err := meta.CommonAccessor(obj); err == nil {
		t.ResourceVersion = m.GetResourceVersion()
	}
	if o, ok := opts.(*metav1.TableOptions); !ok || !o.NoHeaders {
		t.ColumnDefinitions = c.definitions()
	}
	return t, nil
}

// cellOf returns the text of a cell in a form that is safe to print. The text can come from another
// account's record, and kubectl prints it to a terminal.
func cellOf(col Column, obj runtime.Object) string { return printable.Line(col.Cell(obj)) }

// showHandles replaces the DIDs in the account columns with handles.
func (c Columns) showHandles(ctx context.Context, rows []metav1.TableRow) {
	for i, column := range slices.Concat([]Column{{Name: "Name"}}, c.Narrow, []Column{{Name: "Age"}}, c.Wide) {
		if !column.Account || c.Handles == nil {
			continue
		}
		dids := make([]string, len(rows))
		for n := range rows {
			dids[n] = rows[n].Cells[i].(string)
		}
		handles := c.Handles(ctx, dids)
		for n, did := range dids {
			rows[n].Cells[i] = cmp.Or(handles[did], did)
		}
	}
}

func (c Columns) definitions() []metav1.TableColumnDefinition {
	defs := []metav1.TableColumnDefinition{{Name: "Name", Type: "string", Format: "name", Description: "Name of the object, unique in its workspace."}}
	for _, col := range c.Narrow {
		defs = append(defs, metav1.TableColumnDefinition{Name: col.Name, Type: "string", Description: col.Description})
	}
	defs = append(defs, metav1.TableColumnDefinition{Name: "Age", Type: "string", Description: "Time since the object's creation."})
	for _, col := range c.Wide {
		defs = append(defs, metav1.TableColumnDefinition{Name: col.Name, Type: "string", Description: col.Description, Priority: 1})
	}
	return defs
}

// OrNone returns s, or "<none>" if s is empty, as in kubectl's tables.
func OrNone(s string) string {
	if s == "" {
		return "<none>"
	}
	return s
}
