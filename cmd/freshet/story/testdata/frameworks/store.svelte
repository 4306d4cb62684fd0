<script>
  let { scores } = $props();
</script>
<output>{$scores?.get("second")?.text}</output>
