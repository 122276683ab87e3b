apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
    - resources:
        - secrets
      providers:
        - secretbox:
            keys:
                - name: key1
                  secret: ENC[AES256_GCM,data:FrTVeQDSCaoS9Zu7Ih0JA3Q9JxWsY0j7kjNwDQoc+kyy7/9MkicVgEn5Yj4=,iv:B0MjCjHy5hu0NSVUzjlnlu5Xg7E3k7qz+EZSZbo3RAc=,tag:9DRMFB08B/aRBIWzoNtl1Q==,type:str]
        - identity: {}
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBmUFNqaEcxSFRPT2ZaSTZM
            bWkvTitTNFFlYnNmR2lxRUgvNEFCVGZSM1FVClNmNUhra1o0TEFrdXgxZHo0eC91
            U0dZWEhZN3FIcHlUWXhnSm5HQ1VSTkUKLS0tIEw0VWUrY3pkVlBUSFAraExRRWk5
            QWFHdXE2ckxuN0c0bmVaV1NtUHRLTXMKYRN+GNYRXQw7WJOcPX9KIeCON6LRZ6CE
            qCDiOmoba/D1sfUkWX0U1+lp5phWMa3QJ4ttddWoGsGmqJT5+QwWoQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
    encrypted_regex: ^secret$
    lastmodified: "2026-12-24T01:54:52Z"
    mac: ENC[AES256_GCM,data:vk8RS8m0FbbydfjaNotXjYqZsQtzctenRCJoAGSz1VtwVbQ2bg5dTyB1U9i209W8mTxROPCbGWSzAqBUak0aaOjZVwADgKdwfnrigNihJY/G5EQjS8ZaS7BsTV5jHNal0qidWQ2Y0GTi3glYDGyf3u+Chh53kZCvYuGiemQexUg=,iv:1490qwJeIdxtLHS0ioyMhTeTqLMwuO3wL6wRsdxjDso=,tag:gR9TflPuKi28/zoXxoH/sA==,type:str]
    version: 3.13.3
