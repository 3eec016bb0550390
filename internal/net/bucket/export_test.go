package bucket

import (
	"context"
	"time"

	"github.com/minio/minio-go/v7"
)

// Await requests an object that never arrives, with a shorter limit than that of Whole.
func (s Source) Await(ctx context.Context, name string, limit time.Duration) error {
	return s.read(ctx, name, minio.GetObjectOptions{}, limit, nil)
}
