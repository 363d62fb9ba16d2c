// Package adoption finds the account's guests that no deployment manages, and gives such a guest to a contract.
package adoption
