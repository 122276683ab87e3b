apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
    - resources:
        - secrets
      providers:
        - secretbox:
            keys:
                - name: key1
                  secret: ENC[AES256_GCM,data:R5yWHGCdoBsekl3w99ti/KVlTPdzDWGkm0Enk4B8G6E7PZ3Y6A/BXA9SKuw=,iv:B0MjCjHy5hu0NSVUzjlnlu5Xg7E3k7qz+EZSZbo3RAc=,tag:z3nrCazpZGBRL8pMiIa+wg==,type:str]
        - identity: {}
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBOTldDTE9SNFl1NjIrcUNx
            NU51Tm1JalVIT3JWV1phVDVFUVNQaDVKa2prCm1oRXM2MTB3SDRqOUt5VE44MkU5
            cUFDN0w2YUNONmFrUzExS2h2Uko4UmcKLS0tIDd2WmlRdXhNemNGRWhsQ29qOUdo
            bmhFUHVhMVFYNHVHQzZRYitCK0h0OVkKIzp+qhj5Yqw272wg0fs9uG0uWP9uj5Qk
            ITi/O/Mwf+6QPKe5rWH+U/8aRc2S2QPQUGQhLvGkEVDx5X+T5MVBHg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
    encrypted_regex: ^secret$
    lastmodified: "2026-12-24T01:54:54Z"
    mac: ENC[AES256_GCM,data:Wgt5cfLwSqjxFYGug9OzjMM2Uuty+Wx8b5Lr8l6pUhmROHV/Hxi/HgbwNed4nePu3K1G/znqrp+BUlbIb+hvs9c2C5o34jwnsAgZnotRgYMOgpreFgUPVxg9MCqIH5V5rTKHU+A3Qeb2Pt4BdR1iD4c+e8oqnplTZhCL7AFl0M8=,iv:FrIq0QARBjsT0fxfHfzHR8HgNCaqq0FF3wCti/9c6Ts=,tag:yGTHh7cvgFISpniklapqbw==,type:str]
    version: 3.13.3
