package userdata

const (
	// maxInspected limits how far an Inspector expands one contract's user data.
	maxInspected = 1 << 20
	// maxInspectedTotal limits the work of an Inspector in bytes. A YAML node costs about as much as bytesPerNode bytes.
	maxInspectedTotal, bytesPerNode = 8 << 20, 32
)

// Inspector examines the user data in one request to the API server. It finds nothing in user data
// that expands beyond its limits, which are lower than those of a guest. The zero value is ready to use.
type Inspector struct{ spent int }

// run calls parse, which uses p, unless the budget is exhausted.
func (in *Inspector) run(p *parser, parse func() error) error {
	if in.spent > maxInspectedTotal {
		return errTooLarge
	}
	const start = maxSize - maxInspected
	p.budget = budget{bytes: start}
	err := parse()
	in.spent += p.budget.bytes - start + p.budget.nodes*bytesPerNode
	return err
}
