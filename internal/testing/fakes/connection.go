package fakes

import (
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// connection carries gRPC's calls to services in the same process: a network and two ends of HTTP/2 would cost more than all else that a node does.
type connection []struct {
	is *grpc.ServiceDesc
	of any
}

// Invoke implements grpc.ClientConnInterface.
func (c connection) Invoke(ctx context.Context, method string, question, answer any, _ ...grpc.CallOption) error {
	for _, service := range c {
		for _, known := range service.is.Methods {
			if method == "/"+service.is.ServiceName+"/"+known.MethodName {
				said, err := known.Handler(service.of, ctx, func(into any) error { return carry(into, question) }, nil)
				if err != nil {
					return status.FromContextError(err).Err()
				}
				return carry(answer, said)
			}
		}
	}
	return status.Error(codes.Unimplemented, method)
}

// NewStream implements grpc.ClientConnInterface, for one question with any number of answers.
func (c connection) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	for _, service := range c {
		for _, known := range service.is.Streams {
			if method == "/"+service.is.ServiceName+"/"+known.StreamName {
				return &stream{ctx: ctx, serve: func(s grpc.ServerStream) error { return known.Handler(service.of, s) }}, nil
			}
		}
	}
	return nil, status.Error(codes.Unimplemented, method)
}

func carry(into, message any) error {
	proto.Merge(into.(proto.Message), message.(proto.Message))
	return nil
}

// stream is the client's end.
type stream struct {
	grpc.ClientStream
	ctx      context.Context
	serve    func(grpc.ServerStream) error
	question any
	answers  []any
}

func (s *stream) SendMsg(question any) error { s.question = question; return nil }
func (s *stream) CloseSend() error           { return s.serve(&served{stream: s}) }

func (s *stream) RecvMsg(answer any) error {
	if len(s.answers) == 0 {
		return io.EOF
	}
	next := s.answers[0]
	s.answers = s.answers[1:]
	return carry(answer, next)
}

// served is the server's end.
type served struct {
	grpc.ServerStream
	stream *stream
}

func (s *served) Context() context.Context   { return s.stream.ctx }
func (s *served) RecvMsg(question any) error { return carry(question, s.stream.question) }
func (s *served) SendMsg(answer any) error {
	s.stream.answers = append(s.stream.answers, answer)
	return nil
}
