apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
    - resources:
        - secrets
      providers:
        - secretbox:
            keys:
                - name: key1
                  secret: ENC[AES256_GCM,data:Cz8LdrPU0sDmz68DQ1zrk3xB/OsJeA6sHOnVjujsoVpJtvLYra5knZXznkA=,iv:+utkfUhIaZ9VJ7pwLuUPAJWYF1FK8oc3xKFSTb3LNwE=,tag:ABvkwWmKu2vDxFbQGt402g==,type:str]
        - identity: {}
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBld1F4MUY3WnY3UFB3blNK
            dXhWSVFLZDdSWkJYOFBhekNHWkkyQmk1dW5jCnRVcGVvY2xPSHRPMEhFYmNtcDc5
            MmpPYXpVeG52RS9DZFpMc0kwU3NEc1EKLS0tIFdsTEwrcEdDWkJkUXJwM1pHU1pa
            OVg3cHJkKzk0ZlphMzA5dk9IM1ppWGcKDRWrfZUIDOUThJ77g6pTavdVkT71TTfO
            nGcXgt9pftHA3sTnueivuC6r1AflAtqYCw4ArJka16kDPjVIdzgimA==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
    encrypted_regex: ^secret$
    lastmodified: "2026-12-24T01:54:52Z"
    mac: ENC[AES256_GCM,data:t+hSvVWIlcCEiL6tBs4RfIxRVyAZWs3JYJgW3R8kKmeX2Grm6AYL4rqH8EUul6RO2bcRN6SkewGdzJobQ0TXq6WmvLHauvVDQyvVs32GWtD+MEk8tK9ONzLJoINtuXUH/zQSeGl2gVhESFSlDrJXeBPjyXTp3Xw+SemLbwKY2jI=,iv:xobI3fQ6vNsNoA0QcoxNq8NyVqY3bVHxRBG2zYfwv2M=,tag:AqW7kUU8Y6B1nHS7yM8K/A==,type:str]
    version: 3.13.3
