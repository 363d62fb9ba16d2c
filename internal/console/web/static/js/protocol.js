// These types mirror internal/console/protocol.go, which documents them. A Go test compares the two files.

/**
 * @typedef {{code: string}} Login
 * @typedef {{token: string}} Session
 * @typedef {{message: string, fields?: Record<string, string>}} Failure
 * @typedef {{reset?: boolean, guests?: GuestRow[], removed?: string[], status?: Status, hosting?: Hosting}} Update
 * @typedef {{context: string, hasTerminal: boolean, account: string, connection: string, message?: string, denied?: string[],
 *   problems?: Problem[], notes?: Problem[], keptDisks: Table}} Status
 * @typedef {{key: string, title: string, message: string, critical?: boolean, remedy?: string, command?: string,
 *   guests?: string[], page?: string, pageLabel?: string, actions?: Action[]}} Problem
 * @typedef {{key: string, uid: string, revision: string, group: string, name: string, state: string, tone: string, message?: string,
 *   host?: string, size?: string, price?: string, endsAt?: string, createdAt: string, links?: Link[], reachable: boolean,
 *   description?: string, power?: Action}} GuestRow
 * @typedef {{verb: string, label: string, key: string, uid: string, value?: string, command: string, warning?: string, input?: string,
 *   confirm?: string, title?: string, fields?: Field[]}} Action
 * @typedef {{name: string, label: string, value?: string, checkbox?: boolean}} Field
 * @typedef {{key: string, uid: string, value?: string, confirm?: string, fields?: Record<string, string>}} ActionRequest
 * @typedef {{message: string, command?: string, warnings?: string[], url?: string, key?: string, yaml?: string}} Result
 * @typedef {{progress?: string, tables: Table[], links?: Link[], actions?: Action[], sshCommand: string, logCommand: string,
 *   healthy: Table}} GuestDetail
 * @typedef {{text: string, url?: string, note?: string, visit?: Action, actions?: Action[]}} Link
 * @typedef {{system: string, meters: Meter[]}} Usage
 * @typedef {{label: string, text: string, percent: number}} Meter
 * @typedef {{title: string, columns: string[], rows?: Row[], empty?: string}} Table
 * @typedef {{key: string, cells: string[], actions?: Action[]}} Row
 * @typedef {{table: Table, actions?: Action[], warnings?: string[], command: string}} Backups
 * @typedef {{table: Table, warnings?: string[], command: string, images?: Image[]}} Offers
 * @typedef {{name: string, host: string, did: string}} Image
 * @typedef {{shown: boolean, tables?: Table[], message?: string, command: string}} Hosting
 * @typedef {{name: string, host?: string, image?: string, cpu?: string, memory?: string, storage?: string, lifetime?: string,
 *   script?: string, data?: string, checks?: string, public?: boolean, dryRun?: boolean}} NewGuest
 * @typedef {{type: string, bytes?: number, cols?: number, rows?: number, message?: string, outage?: boolean}} Control
 */

export {};
