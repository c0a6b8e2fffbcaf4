// Makes calls with the generated Go clients. Each line of the input is a call, and each line of the output its outcome.
package main

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"reflect"

	"cairnstore/cairnv1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

type call struct {
	Service, Method string
	Metadata        map[string]string
	Messages        [][]byte
	// The number of answers after which the call is cancelled, or 0.
	Take int
}

type outcome struct {
	Messages [][]byte
	Code     uint32
	Details  string
	Metadata map[string][]byte
}

// The grpc-go of Debian predates the messages that protoc-gen-go generates today.
type codec struct{}

func (codec) Marshal(v any) ([]byte, error)      { return proto.Marshal(v.(proto.Message)) }
func (codec) Unmarshal(data []byte, v any) error { return proto.Unmarshal(data, v.(proto.Message)) }
func (codec) Name() string                       { return "proto" }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func decode(kind reflect.Type, data []byte) reflect.Value {
	message := reflect.New(kind.Elem())
	must(0, proto.Unmarshal(data, message.Interface().(proto.Message)))
	return message
}

func invoke(method reflect.Value, arguments ...reflect.Value) (reflect.Value, error) {
	results := method.Call(arguments)
	err, _ := results[1].Interface().(error)
	return results[0], err
}

func (c call) run(client any, options []reflect.Value, receive func(reflect.Value)) error {
	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(context.Background(), metadata.New(c.Metadata)))
	defer cancel()
	method, arguments := reflect.ValueOf(client).MethodByName(c.Method), []reflect.Value{reflect.ValueOf(ctx)}
	if method.Type().NumIn() == 3 {
		arguments = append(arguments, decode(method.Type().In(1), c.Messages[0]))
	}
	result, err := invoke(method, append(arguments, options...)...)
	if err != nil {
		return err
	}
	if send := result.MethodByName("Send"); send.IsValid() {
		for _, message := range c.Messages {
			send.Call([]reflect.Value{decode(send.Type().In(0), message)})
		}
		if result, err = invoke(result.MethodByName("CloseAndRecv")); err != nil {
			return err
		}
	}
	next := result.MethodByName("Recv")
	if !next.IsValid() {
		receive(result)
		return nil
	}
	for count := 0; c.Take == 0 || count < c.Take; count++ {
		if result, err = invoke(next); err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		receive(result)
	}
	return nil
}

func main() {
	connection := must(grpc.Dial(os.Args[1], grpc.WithInsecure(), grpc.WithDefaultCallOptions(grpc.ForceCodec(codec{}))))
	clients := map[string]any{
		"Chunks":  cairnv1.NewChunksClient(connection),
		"Changes": cairnv1.NewChangesClient(connection),
		"Catalog": cairnv1.NewCatalogClient(connection),
		"Jobs":    cairnv1.NewJobsClient(connection),
	}
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for input.More() {
		var c call
		must(0, input.Decode(&c))
		var trailer metadata.MD
		got := outcome{Messages: [][]byte{}, Metadata: map[string][]byte{}}
		err := c.run(clients[c.Service], []reflect.Value{reflect.ValueOf(grpc.Trailer(&trailer))}, func(message reflect.Value) {
			got.Messages = append(got.Messages, must(proto.Marshal(message.Interface().(proto.Message))))
		})
		got.Code, got.Details = uint32(status.Code(err)), status.Convert(err).Message()
		for name, values := range trailer {
			got.Metadata[name] = []byte(values[0])
		}
		must(0, output.Encode(got))
	}
}
