// Package mirror uploads checkpoints to object storage and restores them from there; most users don't need it directly, since a node
// sets it up from its configuration.
//
//	Writer ──► Store, on disk ──► Offer ──► pending (0 or 1) ──► upload, prune ──► PREFIX/RUN/VERSION/FILE
//	             ▲                                                                          │
//	             └──────────────────────────── Restore, at the start of a node ◄────────────┘
//
// Training writes only to the local disk, so a slow or unavailable service neither blocks it nor loses anything: uploads are retried
// until they succeed. Only the newest checkpoint is pending, so memory and disk use are bounded.
//
// # Consistency
//
// Each object is written atomically. A checkpoint consists of several objects, and exists once its manifest does: the manifest is
// written last and removed first. Leftovers of interrupted uploads are removed after a day.
//
// Any number of nodes may upload to the same location, since all write the same bytes for a version. The manifest is written with a
// conditional put where the service supports it; elsewhere it may be overwritten by an identical one. If a different valid state of
// the same version exists, one of the two was miscomputed: nothing is changed, and an error is logged.
//
// Downloads are verified against the sizes and digests in the manifest by the same code that reads a local directory: Store returns a
// checkpoint.Store for the URL.
package mirror
