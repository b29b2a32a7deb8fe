# Gives each pool in ../kubernetes.yaml this directory's image and one GPU, which is device 0 inside the pod:
#   kubectl patch --local -f kubernetes.yaml --patch-file gpu/pod.yaml -o yaml | kubectl apply -f -
spec:
  template:
    spec:
      tolerations: [{ key: nvidia.com/gpu, operator: Exists, effect: NoSchedule }]
      containers:
        - name: pool
          image: troika-gpu:0.19.0
          resources:
            requests: { cpu: "4", memory: 32Gi }
            limits: { memory: 32Gi, nvidia.com/gpu: 1 }
          volumeMounts:
            - { name: shm, mountPath: /dev/shm }
      volumes:
        # SP1 keeps its guest's memory here, and a pod has only 64 MiB by default. Usage counts toward the pod's memory.
        - { name: shm, emptyDir: { medium: Memory, sizeLimit: 16Gi } }
