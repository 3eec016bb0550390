package dispatch

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
)

// A record names machines to log in to and programs to run there, and a run directory may come from someone else. So a
// record has a seal: the HMAC of its file under a key that only its user has. Earlier releases wrote none.

// blankSeal takes the place of the seal in the text that is hashed.
const blankSeal = "none"

func sealField(seal string) []byte { return fmt.Appendf(nil, `"Seal": %q`, seal) }

func sealOf(blank, key []byte) string {
	mac := hmac.New(sha256.New, key)
	mac.Write(blank)
	return fmt.Sprintf("%x", mac.Sum(nil))
}

// withSeal fills in the blank seal of a record's text. It stays blank if the user can have no key, as with a read-only
// home directory, of which the next command warns.
func withSeal(blank []byte) []byte {
	key, err := access.UserKey()
	if err != nil {
		return blank
	}
	return bytes.Replace(blank, sealField(blankSeal), sealField(sealOf(blank, key)), 1)
}

// isSealed reports whether the text of a record, which has the given seal, is a result of withSeal for this user.
func isSealed(text []byte, seal string) bool {
	if len(seal) != 2*sha256.Size {
		return false
	}
	key, err := access.UserKey()
	blank := bytes.Replace(text, sealField(seal), sealField(blankSeal), 1)
	return err == nil && hmac.Equal([]byte(seal), []byte(sealOf(blank, key)))
}

// openRecord is like readRecord, for a command that will contact the machines. It accepts a record without the user's
// seal only if the user is its owner, or has named all its machines. It then warns, and drops the programs and the
// addresses, which the user cannot check at a glance.
func (s *site) openRecord(ctx context.Context, dir rundir.Dir) (*record, error) {
	rec, err := readRecord(dir)
	if rec == nil || rec.sealed {
		return rec, err
	}
	var names []string
	for _, m := range rec.Machines {
		names, m.Addrs = append(names, m.Name), nil
	}
	rec.Programs = nil

	hosts := strings.Join(names, ",")
	me, place, flag := localOwner(), fmt.Sprintf("the hosts %q", hosts), advice.Flag("hosts", hosts).String()
	isOther := func(name string) bool { return !slices.Contains(s.Hosts, name) }
	isNamed := names != nil && !slices.ContainsFunc(names, isOther)
	if p := rec.Pods; p != nil {
		place, flag = fmt.Sprintf("the pods of %s in the context %q", p.Name, p.Context), "--kubernetes"
		if isNamed = s.Kubernetes != nil; !isNamed && rec.Label.Owner != "" {
			me = p.user(ctx)
		}
	}
	if rec.Checkpoints != "" && !filepath.IsLocal(rec.Checkpoints) {
		place += fmt.Sprintf(", with checkpoints in %q", rec.Checkpoints)
	}
	found := fmt.Sprintf("%s names %s, but lacks the seal of your runs on this computer", dir.Machines(), place)
	if rec.Label.Owner != me && !isNamed {
		return nil, run.Invalid("%s, so no machine was contacted. If you have received the run, delete that file. "+
			"If the run is yours, repeat its command once with %s", found, flag)
	}
	s.unsealed.Do(func() {
		s.log.Warn(found + ". That is normal for a run of an earlier release, whose --program must be named again. " +
			"If you have received the run, end this command and delete that file")
	})
	return rec, nil
}

// requireRecord is like openRecord, but fails without a record.
func (s *site) requireRecord(ctx context.Context, dir rundir.Dir) (*record, error) {
	rec, err := s.openRecord(ctx, dir)
	if rec == nil && err == nil {
		err = run.Invalid("%s has no run on other machines", dir)
	}
	return rec, err
}
