#!/bin/sh
# curl exits with 7 if nothing listens on the port. Any other failure may lie with the API servers.
curl -sk --max-time 2 https://localhost:8443/livez -o /dev/null
[ $? != 7 ]
