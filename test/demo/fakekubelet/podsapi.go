package main

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"
)

const pollInterval = 100 * time.Millisecond

// podsServer implements the kubelet's Pods API.
type podsServer struct {
	podsv1alpha1.UnimplementedPodsServer
	node *node
}

func (s *podsServer) ListPods(context.Context, *podsv1alpha1.ListPodsRequest) (*podsv1alpha1.ListPodsResponse, error) {
	pods, err := s.node.listPods()
	if err != nil {
		return nil, err
	}
	response := &podsv1alpha1.ListPodsResponse{}
	for _, pod := range pods {
		encoded, err := pod.Marshal()
		if err != nil {
			return nil, err
		}
		response.Pods = append(response.Pods, encoded)
	}
	return response, nil
}

// WatchPods sends the current Pods, marks the end of the initial list, and then sends each change.
func (s *podsServer) WatchPods(_ *podsv1alpha1.WatchPodsRequest, stream podsv1alpha1.Pods_WatchPodsServer) error {
	sent, err := s.sendChanges(stream, nil)
	if err != nil {
		return err
	}
	if err := stream.Send(&podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_INITIAL_SYNC_COMPLETE}); err != nil {
		return err
	}
	for {
		select {
		case <-stream.Context().Done():
			return nil
		case <-time.After(pollInterval):
		}
		if sent, err = s.sendChanges(stream, sent); err != nil {
			return err
		}
	}
}

// podsByUID maps the UID of each Pod to its protobuf encoding.
type podsByUID map[string]string

// sendChanges sends an event for each difference between the previous and the current Pods, and returns the latter.
func (s *podsServer) sendChanges(stream podsv1alpha1.Pods_WatchPodsServer, previous podsByUID) (podsByUID, error) {
	pods, err := s.node.listPods()
	if err != nil {
		return nil, err
	}
	current, err := encodePods(pods)
	if err != nil {
		return nil, err
	}
	var events []*podsv1alpha1.WatchPodsEvent
	for uid, pod := range previous {
		if current[uid] == "" {
			events = append(events, &podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_DELETED, Pod: []byte(pod)})
		}
	}
	for uid, pod := range current {
		if previous[uid] == "" {
			events = append(events, &podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_ADDED, Pod: []byte(pod)})
		} else if previous[uid] != pod {
			events = append(events, &podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_MODIFIED, Pod: []byte(pod)})
		}
	}
	for _, event := range events {
		if err := stream.Send(event); err != nil {
			return nil, err
		}
	}
	return current, nil
}

func encodePods(pods []*corev1.Pod) (podsByUID, error) {
	all := podsByUID{}
	for _, pod := range pods {
		encoded, err := pod.Marshal()
		if err != nil {
			return nil, err
		}
		all[string(pod.UID)] = string(encoded)
	}
	return all, nil
}
