// Package diagnosis reads the objects from which package problem computes what needs attention. It also asks guests for new
// reports, and dismisses problems.
package diagnosis
