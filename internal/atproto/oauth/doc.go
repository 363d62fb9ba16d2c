// Package oauth authorizes writes to a PDS with atproto OAuth, limited to this project's collections. It uses
// indigo for the protocol's messages.
//
// [Login] runs once, in a terminal, and returns a [Session]. The user gives its JSON form to the server as a
// credential. [Auth] then signs requests and refreshes the tokens.
//
// A refresh token works only once. If it is sent again, the PDS revokes the whole session, and each refresh also
// invalidates the previous access token. The replicas therefore share the current tokens through a [Store]:
//
//   - After a 401, a replica reads the store and adopts any tokens that differ from its own.
//   - Otherwise it locks the stored tokens with a compare-and-swap, and then refreshes them.
//   - It saves the new tokens before it uses them.
//
// The tokens are encrypted with a key that is derived from the credential, so the store alone reveals nothing.
package oauth
