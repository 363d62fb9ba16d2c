// Package routing lists and edits the names, links and TCP ports that lead to guests, and says why a route does not work.
package routing
