apiVersion: ENC[AES256_GCM,data:As4=,iv:fJoYQLRXTAGY8EHHxyRaTn4Y9LZySGbqRsYXMbPeyEY=,tag:WzFF6+XQ9oBN3jqE83o6mA==,type:str]
kind: ENC[AES256_GCM,data:AEyt5pLx,iv:9QB6P0O9qvSIv3vo0HjZEocTs+BE6btEtMIp9VmAyQo=,tag:PYYM4VtGiSsbBQ7n3uMjiQ==,type:str]
metadata:
    name: ENC[AES256_GCM,data:FQ==,iv:BfDYRDvKgehbTOQsh3Qtb8x8QLa6w8cHw/JbdcW1dmI=,tag:UB/ZmwhRlV1zmcE1W09TlQ==,type:str]
    namespace: ENC[AES256_GCM,data:o8PK4kX+QQ==,iv:QzZAQMTn08G590RkOGUqDNDGww1er6i+t2fnbO4yrdA=,tag:aK0nrGtsftOgpZaDgh4VKg==,type:str]
data:
    #ENC[AES256_GCM,data:J6h37VApQtp1og==,iv:OLITOkof3iuDfnvLHO1LLHjl7RTEjg3Ceopvohb9TqU=,tag:MwWTCbfihRyMj0AEERFfMg==,type:comment]
    blob: ENC[AES256_GCM,data:v85O2J8PHaCH4Q==,iv:6OKgMzdG3OSuP6s7ZsQPwbW/t19Vz3PyXV48Pbr9Pjw=,tag:1akthfqkKUCe0HXE+DeXtg==,type:str]
    token: ENC[AES256_GCM,data:T4Z6LYEkVYQkfb8qf2BU3g==,iv:YPKJ27b2oYZtJMfkp39myzT+YjMdL42U/JA/8H1MrFQ=,tag:8/AHw1+Gmzg5UaNW7OGIew==,type:str]
stringData:
    token: ENC[AES256_GCM,data:cIDMckYrzA==,iv:03ueg2hPTOj2CTcel0woALjF9rvvFWsuM59ONFS1t+M=,tag:WthTIpvQWZa53IwmLoJNEA==,type:str]
    tls.key: ENC[AES256_GCM,data:LTzmcCbZmHI=,iv:IdTugKyqK/JfZUN9+d8AdfhHOMUNUzVbO+sOSveH5QM=,tag:2MGxHg8p1JTklKa/temKfQ==,type:str]
    empty: ""
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBMZDVOU1ZlU2FTQ0JsNExx
            WEJIOXBzS0RPNjZvVjdrOVh3TEczRFlyNzNvCjc0WkpYRXlUbWx4NGlDM1prRWdE
            KytsbHZtdUhNbGdJaTBka0QxRG03U3cKLS0tIGtRZmN1cmtWUVdyRm1HWW1IM3RD
            ZTREY2NsTGRnZ3pqVDhzVnM4bVBiNjQK8nZOniWNpq/nibQnx5oQtOEUs2gT5hkC
            2tlnbipx1U3Ei0pri9R2cgyVNXbSEBVqiJykhbcjL7qfwtKkKLEETA==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IGR1cFl0dyBnUndY
            MlcvNFBnZU5mNWtNSkpzWlh5NjlGa1BSNG9kT1IyNS9UcXdCS0Y0CmRpY045a2NJ
            SVg5R0NlQnR1cktuRTJpQ2M0TjR5cHJ3ZndPYSt4UURHV3MKLS0tIG0zVUZVL2VM
            a2ZxbzJNN3d6blZZOVpncUlGMXYyM1pkT3AwZzMzdERYN0kKrHFokLjW6G41kF1n
            YuAJFMHwAdowaDlI1NfQ1snop3w6TYFmHS+WVOwRgrkcWBPGJEzuAFxcwP7Q6jKt
            qFTAUA==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICM+hquK8Z6H6wm7LPlcrEwCkglMzSQhFQOQ6XxvW+Ot
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1yc2Egejh4d0ZnCk01cEdkb3BE
            MTYwYk1Vd3ROSzAxY0ZVelRuV2pJaWJIcXdZcTVtYnZ5M2htVGVXTktSVENGZDJ0
            R3pQUmZCSVYKUmZRQzdrMFBMM3VvYnl1L1lCY1B6TUt0dHdwa08wdjA0eU51Vy80
            eTk1L0htNFZQaENaamdzV3hRVnlRNUdQUwplckd6bWRrWklkOUdIUWoxSDZWYXQ5
            aXN3TVhOOW5VeDJ3dzFZYm1FQmVxN05UcWVEY295OHVRck9JYjhxTmRYClNxY1FQ
            Q2xYR0U3aURCUkNaajZGUmdJNWdpN2UyU2RHK2F0MTRjSGlNbVJYMDNrQkY3NnFi
            NlRsajZnVnN5S08KZWxmZzVCZk5wbGt1MXhsdDJrQnlZbkhST2JtZHlQYTJtRUNU
            czlPdGlhYm5MaVVZbVZsWGpmeFZtYzB2NnpXcwo5UzdwS2RrVW5PQmZOZ1NEUEFB
            d1I0dnpVc09ncERCUTBqQzNKaG1VYWhCbWp1Z21BbllPbElKUG1lL0N3SzVuCkpT
            K3B3ZWVWOHJWS1J1NWlQcjFNYldTbE9kNlFOYVMwVHNyNXpTUjFqYTFVRHpkMjRI
            NVpHZmdrejZqRGhiekYKTDduZmFQMDVBNnlGKzA1OE9YVEZURkVvZGVPN3VydE1w
            a0RtQXhtWFdJVmlNVjN0ZFVPQVNycUM4SG91YjNCMwoKLS0tIFFwelNPc1BhZHlk
            WmhOTUxiMDVFMVhvZG5PaTEwUHJlRDY5VVdQdGZRQWMKUymvyDaIqejGbG1qmCmN
            RrL8s+vz7ImKtTltUp4CXVwuiImnOo3V/CtVP1euDpT+Xble9530f5jlgQOl8wbr
            lg==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCPeKxhuD9XdHi/X/mhOmIWmmhNxny+arZ7GgA7VVuoZ01ftWtbux9E2Z1xZnHVygPEY99JSimw/GSAbwXp3GB8yJ9oqOM1s4tw8NVPssyWTyzYOWurIzpF8E/GB6b4d5XrB/jwdN7eaCFwFIclwou438Pt8amAr8s9/RyvhqN/YNka2PA3GFccQ6hsk42ZyNsHghAbghZIfB8mydQr5AObBC/kY1QPPpZpJNixQj/nKv/10sMS90Ium8WpZdqT0wKBrb3Xxhcyum6e4lIR70LrP01dUo0sgz1Hu+qPj8F6q/sGjkvVAdzLoVUPgMlKOVMaDDUGxRcCM/8dnfR4ciWKsy7GjAqAk1oMVmXFZnN3a5PpXpuRRNCszNaAnk2GwKft8CuUw8q/PMGJfeAZZAmTQ3xBtR6ieyQDeHc3wLfPm6o4HxR1RdCajwvujDw4ibxthyrUp7SFyghtHiswZiXXgmDT3Y4FZo31aON/Wqn+APB7RBS/RJTcD0rn3NVml38=
    lastmodified: "2026-12-26T12:57:38Z"
    mac: ENC[AES256_GCM,data:6O5I9uBL7TWwsI1fbO7+7WtLqqmw2/xWqI1cKQ2srvobu01bAwOhBlXkOIA19MzpcL+NlnfEklR7Bit+zR95uBbVlWbN+kKshsQ2OJcKBrDc81ZRDaA+v2SJE+BOyw0veQS7OVSNiu7t8uYeY9O9Q0NNuJ4zuvug0tv9etNzkF0=,iv:1IgCA78AonvuqGvEhOoprauZ06nYqd+lVVmWC3eLSls=,tag:TmWATGJT4PRjDhLjLaMZrg==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
