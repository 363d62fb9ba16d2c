package units_test

import (
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/util/units"
)

// durations maps the usual spellings of a duration to the output of FormatDuration.
var durations = map[string]string{
	"90s": "1m30s", "1h30m": "1h30m", "1h 30m": "1h30m", "1.5h": "1h30m", "1 hour and 30 minutes": "1h30m", "1 hr, 30 mins": "1h30m",
	"2d": "2d", "2 Days": "2d", "48H": "2d", "1w": "7d", "1d12h": "1d12h", "0.5d": "12h", "30 min": "30m", "1500ms": "1.5s",
	"1d500ms": "1d500ms", "0": "0s", "0.0": "0s", "0d": "0s",
}

func TestParseDuration(t *testing.T) {
	for text, want := range durations {
		if got, err := units.ParseDuration(text); err != nil || units.FormatDuration(got) != want {
			t.Errorf("ParseDuration(%q) = %s, %v; want %s", text, got, err, want)
		}
	}
	checkRejected(t, units.ParseDuration, map[string]string{
		"30": "requires a unit", "1h30": "requires a unit", "1:30": "requires a unit", "1 30m": "requires a unit", "1M": "minutes or months",
		"1mo": "vary in length", "2 years": "vary in length", "1,5h": "comma", "-5s": "negative", "1h-5m": "only numbers and their units",
		"2 days ago": "only numbers and their units", "3 fortnights": "not a known unit", "20000w": "too large", "10000w 10000w": "too large",
	}, "use a duration such as")
}

func TestParseSeconds(t *testing.T) {
	for text, want := range map[string]int32{"0": 0, "3600": 3600, "2d": 172800, "30 min": 1800} {
		if got, err := units.ParseSeconds(text); err != nil || got != want {
			t.Errorf("ParseSeconds(%q) = %d, %v; want %d", text, got, err, want)
		}
	}
	checkRejected(t, units.ParseSeconds, map[string]string{
		"1.5": "whole number", "1h30": "requires a unit", "2147483648": "too large",
	}, "use a number of seconds, or a duration")
}

// Every accepted duration must print as text that parses to the same duration. If Go accepts the
// original text too, both parsers must agree.
func FuzzParseDuration(f *testing.F) {
	for text := range durations {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := units.ParseDuration(text)
		if err != nil {
			return
		}
		if again, err := units.ParseDuration(units.FormatDuration(got)); err != nil || again != got {
			t.Errorf("%q: printed as %s, which parses to %s, %v", text, units.FormatDuration(got), again, err)
		}
		if want, err := time.ParseDuration(text); err == nil && want != got {
			t.Errorf("%q: got %s, want %s as in Go", text, got, want)
		}
	})
}
