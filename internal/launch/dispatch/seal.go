package dispatch

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/net/secret"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A record chooses the machines that a command logs in to, the programs that it uploads, and where it stores
// checkpoints. A run may come from someone else, so each record has a seal: an HMAC with a key that only this user has.
// The seal does not cover the path of the run directory, which the user may move.

// ownRecord is like readRecord, but rejects a record that this user has neither written nor adopted. hosts are those of
// the command line. A user who names all hosts of a record adopts it, without its paths on this computer.
func ownRecord(dir rundir.Dir, hosts []string) (*record, error) {
	r, err := readRecord(dir)
	if r == nil || r.isOwn(dir) {
		return r, err
	}
	isUnnamed := func(m *Machine) bool { return !slices.Contains(hosts, m.Name) }
	if hosts == nil || r.Pods != nil || slices.ContainsFunc(r.Machines, isUnnamed) {
		return nil, r.foreignError(dir)
	}
	r.Programs = nil
	if !filepath.IsLocal(r.Checkpoints) {
		r.Checkpoints = rundir.CheckpointsName
	}
	return r, r.write(dir)
}

// foreignError says how to adopt the run of a record, and how to do without its machines.
func (r *record) foreignError(dir rundir.Dir) error {
	var names []string
	for _, m := range r.Machines {
		names = append(names, m.Name)
	}
	adopt := on(advice.Dlnode("runs adopt", r.ID), r.Pods, names).Flag("dir", string(dir))
	if r.Label.Owner != "" && r.Label.Owner != localOwner() {
		adopt = adopt.Flag("owner", r.Label.Owner)
	}
	return run.Invalid("%s may come from someone else, so dlnode does not log in to the machines that it names (%s).\n"+
		"To use the run without them, delete that file.\n%s",
		dir.Machines(), strings.Join(names, ", "), advice.To("If you trust these machines, adopt the run", adopt))
}

// isOwn reports whether this user has written the record in a directory.
func (r *record) isOwn(dir rundir.Dir) bool {
	if r.Seal == "" {
		return r.predatesSeals(dir)
	}
	key, err := readSealKey()
	if err != nil {
		return false
	}
	want, err := r.sealWith(key)
	return err == nil && hmac.Equal([]byte(r.Seal), []byte(want))
}

// predatesSeals reports whether a record without a seal seems to be this user's, as earlier releases wrote it. It must
// name this user and computer, be private, and have been here before the user has got a key.
func (r *record) predatesSeals(dir rundir.Dir) bool {
	arrived, err := files.Arrived(dir.Machines())
	if err != nil || r.Label.Owner != localOwner() || files.CheckPrivate(dir.Machines()) != nil {
		return false
	}
	file, err := sealKeyFile()
	if err != nil {
		return true
	}
	key, err := os.Stat(file)
	return err != nil || arrived.Before(key.ModTime())
}

// sealed returns a copy of the record with its seal. It creates the user's key if necessary.
func (r *record) sealed() (*record, error) {
	sealed := *r
	sealed.Seal = ""
	if !provideSealKey() { // predatesSeals then applies
		return &sealed, nil
	}
	key, err := readSealKey()
	if err == nil {
		sealed.Seal, err = r.sealWith(key)
	}
	return &sealed, err
}

func (r *record) sealWith(key []byte) (string, error) {
	content := *r
	content.Seal = ""
	mac := hmac.New(sha256.New, key)
	if err := json.NewEncoder(mac).Encode(content); err != nil {
		return "", fmt.Errorf("sealing the list of machines: %w", err)
	}
	return hex.EncodeToString(mac.Sum(nil)), nil
}

// sealKeyFile returns the path of the user's key. The user's secret would not do, since other people may share it.
func sealKeyFile() (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "dlnode", "machines-key"), err
}

func readSealKey() ([]byte, error) {
	file, err := sealKeyFile()
	if err != nil {
		return nil, err
	}
	return files.ReadStored(file, files.MaxText)
}

// provideSealKey creates the user's key if necessary. It returns false for a user who has no writable configuration
// directory, as in some containers.
func provideSealKey() bool {
	file, err := sealKeyFile()
	if err != nil {
		return false
	}
	return files.Exists(file) || files.CreatePrivate(file, secret.New()) == nil || files.Exists(file)
}
