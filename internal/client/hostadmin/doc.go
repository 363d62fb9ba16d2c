// Package hostadmin shows and controls what an installation hosts: its offers and their capacity, its tenants' guests, and the
// disks that it keeps.
package hostadmin
