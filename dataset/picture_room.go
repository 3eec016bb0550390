package dataset

import (
	"context"
	"fmt"
	"runtime"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/dlnode/dlnode/dataset/picture"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

const (
	// pictureMemory is how many bytes the pictures may take that are decoded at the same time. A larger one is decoded alone.
	pictureMemory = 512 << 20
	// freePicture is how many bytes a picture takes that needs no permission.
	freePicture = 16 << 20
)

// pictureRoom bounds the memory for decoding pictures. Its zero value is ready.
type pictureRoom struct {
	once sync.Once
	free *semaphore.Weighted
	most int64 // that a single picture may take
}

// decode calls do, which decodes a file, when there is memory for it.
func (r *pictureRoom) decode(ctx context.Context, file []byte, do func() error) error {
	need := picture.Memory(file)
	if need <= freePicture {
		return do()
	}
	r.once.Do(func() { r.free, r.most = semaphore.NewWeighted(pictureMemory), memlimit.Bytes() })
	if need > r.most {
		return fmt.Errorf("it takes %d MB of memory to decode, but the process may use %d MB (want a smaller copy)", need>>20, r.most>>20)
	}
	taken := min(need, pictureMemory)
	if err := r.free.Acquire(ctx, taken); err != nil {
		return err
	}
	defer r.free.Release(taken)
	runtime.GC() // or the last picture would stay in memory beside this one
	return do()
}
