package s3test

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/testutil/memfs"
)

var (
	server = flag.String("server", "", "program of versitygw; without it, the tests are skipped")
	kills  = flag.Int("kills", 200, "number of uploads to kill")
	seed   = flag.Uint64("seed", 1, "of the moments at which they are killed")
)

const (
	versionEnv = "DLNODE_TEST_UPLOAD"
	address    = "s3://models/killed"
	keep       = 2
)

// TestMain is also the process that uploads a checkpoint until it is killed.
func TestMain(m *testing.M) {
	if version, err := strconv.ParseUint(os.Getenv(versionEnv), 10, 64); err == nil {
		if err := upload(version); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

func upload(version uint64) error {
	local, err := checkpoint.Open(memfs.NewDisk().Process(), "/run")
	if err != nil {
		return err
	}
	snap := snapshot(version)
	if _, err := local.Save(snap); err != nil {
		return err
	}
	objects, err := bucket.Open(address)
	if err != nil {
		return err
	}
	ctx := context.Background()
	m, err := mirror.Open(ctx, mirror.Config{Objects: objects, Keep: keep})
	if err != nil {
		return err
	}
	fmt.Println("ready")
	m.Offer(local, snap.Trajectory, version)
	return m.Close(ctx)
}

// snapshot returns a state whose larger file is sent in two parts.
func snapshot(version uint64) *checkpoint.Snapshot {
	weights, slots := make([]float32, 1<<18), make([]float32, 17<<18)
	weights[0], slots[0] = float32(version), float32(version)
	return &checkpoint.Snapshot{
		Trajectory: [32]byte{'T'}, Transition: version, Step: version, Meta: []byte(`{}`), Job: []byte(`{}`),
		Model: []checkpoint.Tensor{{Name: "dense/kernel", Shape: []int{len(weights)}, Data: weights}},
		State: []checkpoint.Tensor{{Name: "adam/m", Shape: []int{len(slots)}, Data: slots}},
	}
}

// serve starts versitygw on an empty directory and sets the variables by which programs find it.
func serve(t *testing.T) {
	t.Helper()
	if *server == "" {
		t.Skip("needs -server, a program of versitygw: make s3")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "models"), 0o755); err != nil {
		t.Fatal(err)
	}
	c := exec.Command(*server, "--quiet", "--access", "test", "--secret", "secret", "--port", addr, "posix", dir)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = c.Process.Kill() // it has no other end
		_ = c.Wait()
	})
	for range 100 {
		if conn, err := net.Dial("tcp", addr); err == nil {
			_ = conn.Close() // only whether it answers
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	for key, value := range map[string]string{
		"AWS_ENDPOINT_URL": "http://" + addr, "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "us-east-1",
		"AWS_EC2_METADATA_DISABLED": "true",
	} {
		t.Setenv(key, value)
	}
}

func start(t *testing.T, version uint64) *exec.Cmd {
	t.Helper()
	c := exec.Command(os.Args[0])
	c.Env = append(os.Environ(), fmt.Sprintf("%s=%d", versionEnv, version))
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		t.Fatal(line, err)
	}
	return c
}

// TestKilledUploadsLeaveNothingHalf kills processes with SIGKILL at random moments of an upload. After each, every checkpoint that
// a reader finds is whole, and the one that was there before is still there.
func TestKilledUploadsLeaveNoPartialObject(t *testing.T) {
	serve(t)
	first := start(t, 1)
	started := time.Now()
	if err := first.Wait(); err != nil {
		t.Fatal(err)
	}
	whole := time.Since(started)
	random := rand.New(rand.NewPCG(*seed, 0))
	newest, interrupted := uint64(1), 0
	for i := range *kills {
		version := uint64(i + 2)
		c := start(t, version)
		time.Sleep(time.Duration(random.Int64N(int64(whole))))
		if err := c.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = c.Wait() // the error says that it was killed
		found := verified(t)
		if last := found[len(found)-1]; last == version {
			newest = version
		} else if interrupted++; last != newest {
			t.Fatalf("after kill %d: the newest is %d, want %d", i+1, last, newest)
		}
	}
	t.Logf("seed %d: %d uploads of %v killed, %d of them before the checkpoint was there; nothing half", *seed, *kills, whole, interrupted)
	if interrupted == 0 || interrupted == *kills {
		t.Error("the moments are badly chosen")
	}
}

// verified returns the versions in the bucket, after reading every byte.
func verified(t *testing.T) (versions []uint64) {
	t.Helper()
	objects, err := bucket.Open(address)
	if err != nil {
		t.Fatal(err)
	}
	store, failed, err := mirror.Store(t.Context(), objects)
	if err != nil {
		t.Fatal(err)
	}
	entries, err := store.List()
	if err != nil || len(entries) == 0 {
		t.Fatal(entries, err)
	}
	for _, e := range entries {
		if e.Err != nil {
			t.Fatal(e.Err)
		}
		if err := store.Verify(e.Path); err != nil || failed() != nil {
			t.Fatal(err, failed())
		}
		versions = append(versions, e.Transition)
	}
	return versions
}
