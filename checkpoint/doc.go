// Package checkpoint saves the state of a training run to disk and finds the newest valid checkpoint.
//
//	DIR/                                the store, for one or several runs
//	├── base-9b0c…/                     frozen.safetensors, if checkpoints have a shared base: see Snapshot.Frozen
//	└── 5f1c09d2a4b37e86/               a run: the first 16 hex digits of its fingerprint
//	    ├── 000000000400/               a checkpoint, named by its state version
//	    │   ├── job.json                the job fields that affect the result, as canonical JSON
//	    │   ├── data.json               preprocessing and class names, as canonical JSON; optional
//	    │   ├── meta.json               the state other than tensors, as canonical JSON
//	    │   ├── model.safetensors       parameters; or trained.safetensors, see Snapshot.Frozen
//	    │   ├── state.safetensors       optimizer state, best weights
//	    │   ├── whole.json              the manifest with the SHA-256 of the model, if manifest.json lacks it; optional
//	    │   └── manifest.json           fingerprint, version, size and SHA-256 of each file
//	    ├── 000000000800/
//	    ├── .tmp-000000001200-8d1f…/    being written by a running process
//	    └── .dead-000000000001-0/       being removed
//
// The package has three layers, each independent of the next:
//
//   - Pure functions: Describe, Digest, Marshal, Unmarshal and package tensorfile. The bytes of a checkpoint depend only on
//     its snapshot, not on the host, clock or file system. Two processes that write the same state write the same bytes,
//     so the digest of the manifest identifies the state.
//   - Store: directories, accessed through the FS interface. OS returns the real file system; package memfs provides one with
//     fault injection for tests.
//   - Writer: a goroutine that saves while training continues. Policy decides what is saved and kept.
//
// # How a checkpoint is written
//
// The files are written to a uniquely named temporary directory and synced. The directory is synced and renamed to its final name, and
// its parent is synced. Other processes therefore see a complete checkpoint or none. If several processes write the same state to a
// shared directory, the first one wins, because a directory can't be renamed over a non-empty one. The others verify that checkpoint
// and keep it, or replace it if it is corrupt. If it is valid but holds a different state, one of the two was miscomputed: Save
// returns ErrConflict and changes nothing.
//
// To remove a checkpoint, its directory is renamed before any file is deleted, so a partly removed checkpoint is never mistaken for a
// corrupt one. Files are deleted in place only where overlayfs can't rename the directory.
//
// # What is verified
//
// A file is valid if its size and SHA-256 match the manifest. The manifest is valid if its own digest, its canonical form and its path
// in the store are correct. A shared base that no manifest covers is valid if the hashes of its pieces match its name. A corrupt
// checkpoint is skipped and reported, with the file and the reason.
//
// Architecture invariant: this package depends on nothing that defines models, optimizers or data. It does not interpret the tensors.
//
// # Usage
//
// train.Run writes checkpoints itself. This saves the result of train.Fit, for infer.Load("model"):
//
//	store, err := checkpoint.Open(checkpoint.OS(), "model")
//	...
//	saved, err := store.Save(fit.Snapshot())
package checkpoint
