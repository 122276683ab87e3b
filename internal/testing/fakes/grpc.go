package fakes

import (
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// connection delivers gRPC calls to services in the same process. A real HTTP/2 connection would cost more than the
// rest of a simulated node.
type connection []struct {
	desc *grpc.ServiceDesc
	impl any
}

// Invoke implements grpc.ClientConnInterface.
func (c connection) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	for _, service := range c {
		for _, handler := range service.desc.Methods {
			if method == "/"+service.desc.ServiceName+"/"+handler.MethodName {
				result, err := handler.Handler(service.impl, ctx, func(target any) error { return copyMessage(target, request) }, nil)
				if _, isStatus := status.FromError(err); err != nil && isStatus {
					return err
				}
				if err != nil {
					return status.FromContextError(err).Err()
				}
				return copyMessage(response, result)
			}
		}
	}
	return status.Error(codes.Unimplemented, method)
}

// NewStream implements grpc.ClientConnInterface for calls with one request and any number of responses.
func (c connection) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	for _, service := range c {
		for _, handler := range service.desc.Streams {
			if method == "/"+service.desc.ServiceName+"/"+handler.StreamName {
				return &clientStream{ctx: ctx, serve: func(s grpc.ServerStream) error { return handler.Handler(service.impl, s) }}, nil
			}
		}
	}
	return nil, status.Error(codes.Unimplemented, method)
}

func copyMessage(target, message any) error {
	proto.Merge(target.(proto.Message), message.(proto.Message))
	return nil
}

// clientStream is the client's end of a streaming call.
type clientStream struct {
	grpc.ClientStream
	ctx       context.Context
	serve     func(grpc.ServerStream) error
	request   any
	responses []any
}

func (s *clientStream) SendMsg(request any) error { s.request = request; return nil }
func (s *clientStream) CloseSend() error          { return s.serve(&serverStream{stream: s}) }

func (s *clientStream) RecvMsg(response any) error {
	if len(s.responses) == 0 {
		return io.EOF
	}
	next := s.responses[0]
	s.responses = s.responses[1:]
	return copyMessage(response, next)
}

// serverStream is the server's end of a streaming call.
type serverStream struct {
	grpc.ServerStream
	stream *clientStream
}

func (s *serverStream) Context() context.Context  { return s.stream.ctx }
func (s *serverStream) RecvMsg(request any) error { return copyMessage(request, s.stream.request) }
func (s *serverStream) SendMsg(response any) error {
	s.stream.responses = append(s.stream.responses, response)
	return nil
}
