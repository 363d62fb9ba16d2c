// Package oauth authorizes writes to a PDS with atproto OAuth. The authorization covers only this
// project's collections. The package uses indigo for the protocol's messages.
//
// [Login] runs once, in a terminal, and returns a [Session]. The user gives the Session's JSON form
// to the server as a credential. [Auth] then signs requests and refreshes the tokens.
//
// A refresh token works only once. If it is sent again, the PDS revokes the whole session. Each
// refresh also invalidates the previous access token. The replicas therefore share the current
// tokens through a [Store]:
//
//   - After a 401 response, a replica reads the store. If the stored tokens differ from its own, it
//     adopts them.
//   - Otherwise it locks the stored tokens with a compare-and-swap, and then refreshes them.
//   - It saves the new tokens before it uses them.
//
// The stored tokens are encrypted, so the store alone reveals nothing. The encryption key is
// derived from the credential.
//
// The lock is a field of the stored tokens, and not a lease. A lease would expire while its replica has spent the
// refresh token but cannot reach the store yet. Another replica would then send that token again.
package oauth
