package tcpports

import (
	"fmt"
	"strconv"
	"strings"
)

// Range includes both ports.
type Range struct{ First, Last int }

// Only returns the range of one port.
func Only(port int) Range { return Range{port, port} }

func (r Range) has(port int32) bool { return r.First <= int(port) && int(port) <= r.Last }

func (r Range) String() string {
	if r.First == r.Last {
		return strconv.Itoa(r.First)
	}
	return fmt.Sprint(r.First, "-", r.Last)
}

// ParseRanges reads entries such as "2222" and "30000-30010". An error starts with the invalid value.
func ParseRanges(entries []string) ([]Range, error) {
	var ranges []Range
	for _, entry := range entries {
		from, to, isRange := strings.Cut(entry, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(strings.TrimSpace(from), 10, 16)
		last, lastErr := strconv.ParseUint(strings.TrimSpace(to), 10, 16)
		if firstErr != nil || lastErr != nil || first == 0 || last < first {
			return nil, fmt.Errorf("%q: must be a port from 1 to 65535 or a range, such as 2222 or 30000-30010", entry)
		}
		ranges = append(ranges, Range{int(first), int(last)})
	}
	return ranges, nil
}

func describe(ranges []Range) string {
	texts := make([]string, len(ranges))
	for i, r := range ranges {
		texts[i] = r.String()
	}
	return strings.Join(texts, ", ")
}
