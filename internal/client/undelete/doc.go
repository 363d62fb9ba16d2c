// Package undelete lists the disks that hosts keep after a deletion, and brings a guest back from one.
package undelete
