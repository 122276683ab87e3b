package peers

// ListAPIServers returns the URLs at which the API servers of the peers may be listening, according to the observations
// in a Tracker's file. It sends no request, so it also works while the local etcd member is down. The port is used for
// a peer that has never been observed ready.
func ListAPIServers(file, port string) []string {
	r := loadRecord(file)
	var urls []string
	for _, member := range r.apiServerNodes().RemoteMembers() {
		lastReadyURL := r.findPeer(member.ID).LastReadyURL
		if lastReadyURL == "" && r.isEtcdHost(member) {
			continue
		}
		ports := uniquePorts(lastReadyURL)
		if len(ports) == 0 {
			ports = []string{port}
		}
		urls = append(urls, candidateURLs(member, ports, lastReadyURL)...)
	}
	return urls
}
