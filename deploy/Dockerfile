# One static binary, the certificates it needs to download datasets, and two directories that any user may write: /data, the working
# directory, and /tmp. Nothing else. 'make dist' makes the same image for amd64 and arm64 without Docker.
#
#	docker build -f deploy/Dockerfile --build-arg VERSION=$(scripts/version.sh) -t dlnode .
#
# NVIDIA's driver needs glibc, so pods with GPUs need the target cuda. Their runtime mounts the driver.
#
#	docker build -f deploy/Dockerfile --target cuda --build-arg VERSION=$(scripts/version.sh) -t dlnode:cuda .
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=
RUN mkdir -p /image/data /image/tmp /image/etc/ssl/certs && chmod 1777 /image/data /image/tmp && \
	cp /etc/ssl/certs/ca-certificates.crt /image/etc/ssl/certs/ && \
	go run ./cmd/internal/build -o /image/dlnode -- -trimpath -tags grpcnotrace -ldflags="-s -w -X main.version=$VERSION"

FROM debian:13-slim AS cuda
COPY --from=build /image/ /
ENV DLNODE_DATA=/data/sets HF_HOME=/data/huggingface CUDA_CACHE_PATH=/data/cuda NVIDIA_DRIVER_CAPABILITIES=compute
WORKDIR /data
USER 65532:65532
ENTRYPOINT ["/dlnode"]

FROM scratch
COPY --from=build /image/ /
ENV DLNODE_DATA=/data/sets HF_HOME=/data/huggingface
WORKDIR /data
USER 65532:65532
ENTRYPOINT ["/dlnode"]
