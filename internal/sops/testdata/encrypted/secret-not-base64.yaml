apiVersion: v1
kind: Secret
metadata:
    name: s
data:
    token: ENC[AES256_GCM,data:l35ZWzhP7TE=,iv:2auiUW45oCvTrAWrqpX78XvQJNUR+U2SdbX5TzvuABs=,tag:5pBMV33xa/YKAA0So9oYVw==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBCVGlTUGJXOGp3RUJpMi8y
            UVdZdkNtS2V5WldJc1ZDUUl6QVZmUmFDVzJJCnR4Qk1CTUxIMTlQUlcyUm5tTFov
            S1pGQTlnQnczaUltUjUxaGdpZ3h5Zm8KLS0tIGJDZ25QdEdzYzg0REU3YkNkMUlC
            YmcxUkgzZjY0aFdFUGo0OEE0TUxZaEEKBhapChtnyZENSB78ZLlfONNOUil4X+1M
            4nzm+XzsYYduHsCR0w1vNQvLSUu+/G5hTGzSZwK39BvMx7WRzvhwrg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IGR1cFl0dyBCaWdJ
            VkllOWFXTHRCanRPQlBPeXlqQW9tMm1MRkp0Yy80RVVkdmVNUDBjCkdrdHdDcHhk
            NzZqbE1mdHF1OUExbkJsSG95Q01iVkV6WjJiZHZpRkoxSDAKLS0tIHJWK2w0V210
            Zko1ck0zbGQxdlU2eVJZZnoyUWVyYWVscGdZQ0RKVGh5TG8KDdODliecw4FeJII+
            QIIRuUlC0w6+YngJiPRC3F6I5HflZ9R0tCy2Fgbg/lGLsWvgcarXRxc+XES7zJUW
            awGS3g==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICM+hquK8Z6H6wm7LPlcrEwCkglMzSQhFQOQ6XxvW+Ot
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1yc2Egejh4d0ZnCktXSzRjaDMx
            WTl6dlJrL1p5MkYwRXcxWHNZQzdrQ1hzTFIySVNySjRzTWpqbm5sZjRzM0hlYlV2
            aHRWaWkyb0EKZGJPT3dHVTVrSk1BZE1xL2dFS25oNHpQY0ZRWU11U2x2dy90K1Yv
            RFR4ditUWTh4MkNZVEdQWmtiQXJxK3VPVAp2alFrUEhEMjRoeldjMnNnMGZxUFBB
            bnlaQk94VzVUZXI1RWh3YUJETjZvZGhVcGpRQ2Vwb3UyeGp5dnNLZWV3CldORGVJ
            RjhuS3V2aEw2cWFwMVBTeFppd1BjL09sUndoYURSd0htcDJHeVNMWHhLQVZtYVRS
            VUgvTlI0Q3diYXYKeXhPOFUwNld1Mk9TMm9Mam9GekY0S2ZNK3laYzJ0Tlp0akZ1
            SmdtRG9PQlFHeWlYcThFT3ZtcXA3SzZwUTVsUApXckp4NmVkRGwvUHJST3hCSzFr
            UzdwcVg5Qng0ZnF5M2ZVbmY1eGFMRHltaDVDVDc5Q3RGUmNZV05teXMwWXhMClBT
            RHpCTFlYWFlsL05SMkxyVVcrTVdJY0pDc2pvQ1ZBTFFwSTA4czh1VWdObDFuampy
            a0JVb0cxejdHaTRMTjcKQ2x2YXNldFY3UWZnSzdqTFVmZnpDQ2tPaVdDV3pSWVJH
            SGFyNytLYUF1eGJmRWxrdHo3LzVVbE4zSUt2ZllKRgoKLS0tICsvTDFobzBKSk42
            RmkyZmlDSHJteWVwRTIvR1dDVGErcW1PRTMxa1krNEkKY2nWdT5AfHWmCAqBWG5V
            XyZhnKGGmb01LJGJ32NHpsQjtu5Mb0iYuwp5YzP6tkq6e1k3dfOGT8S08Zmqjb+g
            eA==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCPeKxhuD9XdHi/X/mhOmIWmmhNxny+arZ7GgA7VVuoZ01ftWtbux9E2Z1xZnHVygPEY99JSimw/GSAbwXp3GB8yJ9oqOM1s4tw8NVPssyWTyzYOWurIzpF8E/GB6b4d5XrB/jwdN7eaCFwFIclwou438Pt8amAr8s9/RyvhqN/YNka2PA3GFccQ6hsk42ZyNsHghAbghZIfB8mydQr5AObBC/kY1QPPpZpJNixQj/nKv/10sMS90Ium8WpZdqT0wKBrb3Xxhcyum6e4lIR70LrP01dUo0sgz1Hu+qPj8F6q/sGjkvVAdzLoVUPgMlKOVMaDDUGxRcCM/8dnfR4ciWKsy7GjAqAk1oMVmXFZnN3a5PpXpuRRNCszNaAnk2GwKft8CuUw8q/PMGJfeAZZAmTQ3xBtR6ieyQDeHc3wLfPm6o4HxR1RdCajwvujDw4ibxthyrUp7SFyghtHiswZiXXgmDT3Y4FZo31aON/Wqn+APB7RBS/RJTcD0rn3NVml38=
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T12:57:40Z"
    mac: ENC[AES256_GCM,data:vpYssJoiO8kKgMvPZe9ekrC6Ij2VlbLKUwNbXfNpHqpJvl6Mgq/We/jvYyvJbXgpPu/gmTtxkY54kDMBZSMYN7n3tjj35BEY7mnOiCvzaU3pGIdJeC+R/xsWNe8XamGyICMJiroCAoQwpGn3NIkwQFfPyjPz5A36Y77FV2S4RV8=,iv:HslHmL4DnVvKJNzImTBEdAl7QcARZJN0lSI1L9uK1aQ=,tag:iyyE0rzD/ECFOsMddap08g==,type:str]
    version: 3.13.1
